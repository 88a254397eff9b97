/** The demo's page: this tab is a member of the cluster like every other, and shows what it knows. */
import { type ClusterEvent, createCluster, type Message } from 'isogossip';
import { createElection } from 'isogossip/election';
import { webSocketTransport } from 'isogossip/transport/websocket';
import { fill, write } from '../../src/dashboard/page/dom.js';
import { createPicture } from '../../src/dashboard/page/picture.js';
import { chat, ELECTION, howAreYou, textOf } from '../messages.mjs';
import { command, visit, type Welcome, watchRunning } from './control.js';
import { createList } from './list.js';
import { COLOURS, everybody, type Person, personOf, stateText } from './people.js';
import { adviceFor, type Line, wordsFor } from './words.js';

const LINES_MAX = 200;
const ASK_MS = 3000;

const at = <T extends Element>(id: string) => document.getElementById(id) as unknown as T;
const status = at<HTMLElement>('status');
const picture = createPicture(at<SVGSVGElement>('picture'));

/** Adds a line to a log, which stays at its end unless somebody reads further up. */
function addLine(list: HTMLElement, line: HTMLElement): void {
  const atEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 30;
  list.append(line);
  if (list.childElementCount > LINES_MAX) list.firstElementChild?.remove();
  if (atEnd) list.scrollTop = list.scrollHeight;
}

// The chat shrinks when the member list grows, which would hide its latest lines.
new ResizeObserver(() => at('chat').scrollTo(0, at('chat').scrollHeight)).observe(at('chat'));

function note([sign, text]: Line): void {
  const line = document.createElement('p');
  line.className = sign;
  const time = document.createElement('time');
  time.textContent = new Date().toLocaleTimeString([], { hour12: false });
  const words = document.createElement('span');
  words.textContent = text;
  line.append(time, words);
  addLine(at('log'), line);
}

/** @returns the line's heading. */
function showChat(from: Person, text: string, how: string): HTMLElement {
  const line = document.createElement('p');
  line.className = `colour-${from.colour}${from.mine ? ' mine' : ''}`;
  const who = document.createElement('strong');
  who.textContent = `${from.mine ? 'You' : from.name}${how}`;
  const words = document.createElement('span');
  words.dir = 'auto';
  words.textContent = text;
  line.append(who, words);
  addLine(at('chat'), line);
  return who;
}

async function run(welcome: Welcome): Promise<void> {
  const cluster = await createCluster({
    transport: webSocketTransport({ gateways: welcome.gateways, ticket: location.hash.slice(1) }),
    metadata: { name: welcome.name, mood: 'curious', colour: welcome.colour },
  });

  Object.assign(at('dashboard'), { href: welcome.dashboard, hidden: false });

  let leaderId: string | undefined;
  let people: Person[] = [];
  let running: string[] | undefined = welcome.members.map(({ name }) => name);
  /** Members as they were in the last event about them. */
  const told = new Map<string, Person>();
  const byId = (id: string) => people.find((person) => person.id === id);
  /** A tab that shares its name also gets the end of its id. */
  const nameOf = (id: string) => {
    const member = cluster.member(id);
    const person = member ? personOf(member, cluster, welcome) : byId(id);
    if (!person) return 'somebody';
    const isShared = person.kind === 'tab' && people.some((other) => other.id !== id && other.name === person.name);
    return isShared ? `${person.name} #${id.slice(-4)}` : person.name;
  };
  const me = () => personOf(cluster.self, cluster, welcome);
  const others = () => people.filter(({ mine, state }) => !mine && state === 'alive').map(({ id }) => id);

  const list = createList(at('members'), {
    async ask({ id, name }) {
      const asked = picture.travel('question', cluster.id, [id]);
      try {
        const answer = await cluster.request(id, howAreYou, null, { timeoutMs: ASK_MS });
        const text = textOf(answer?.text, '…');
        // The answer is here before the dot, which people are to see, has reached who gives it.
        await asked;
        picture.say(id, text);
        await picture.travel('answer', id, [cluster.id]);
        note(['note', `${name} responded: "${text}"`]);
      } catch (error) {
        note(['note', `${name} did not respond (${error instanceof Error ? error.message : error})`]);
      }
    },
    async kill({ name }) {
      note(['note', (await command(name, 'kill')) ?? `You killed ${name}. The other members have not noticed yet.`]);
    },
    async start({ name }) {
      note(['note', (await command(name, 'start')) ?? `You restarted ${name}.`]);
    },
  });

  function show(): void {
    people = everybody(cluster, welcome, leaderId);
    const name = nameOf(cluster.id);
    const { via } = me();
    const connected = cluster.status === 'connected' && running !== undefined;
    document.body.classList.toggle('offline', !connected);
    const drawn = people.filter(({ state }) => state !== 'unknown');
    const role = ({ kind, leader }: Person) => (kind === 'tab' ? '' : `${leader ? 'leader' : kind}, `);
    picture.show(drawn.map((person) => ({ ...person, caption: role(person) + stateText(person, connected) })));
    list.show(people, { nameOf, connected, running });
    at('me').textContent = `You are ${name}.`;
    document.title = `${name}: isogossip, live`;
    status.dataset.state = connected ? 'connected' : 'waiting';
    const text = connected ? `Connected via ${nameOf(via ?? '')}` : via ? 'Reconnecting …' : 'Connecting …';
    write(status, running ? text : 'The demo has ended');
    write(
      at('advice'),
      adviceFor(
        welcome.members,
        running,
        people.some(({ leader }) => leader),
      ),
    );
    const alive = people.filter((person) => person.state === 'alive');
    at('cluster-text').textContent =
      `${alive.length} members alive; the Members list has the same information as text.`;
    showReceivers();
  }

  /** Only the user changes the receiver. One that is gone stays chosen, so that a private message never goes to all. */
  function showReceivers(): void {
    const select = at<HTMLSelectElement>('to');
    const chosen = select.value;
    // A tab can have any name, even "everybody".
    const options = others().map((id) => new Option(`${nameOf(id)} (private)`, id));
    if (chosen && !others().includes(chosen)) options.push(new Option(`${nameOf(chosen)} (not here)`, chosen));
    fill(select, [new Option('everybody', ''), ...options]);
    select.value = chosen;
  }

  let wasAway = false;
  const onEvent = (event: ClusterEvent) => {
    const now = personOf(event.member, cluster, welcome);
    const before = told.get(now.id);
    if (event.type === 'removed') told.delete(now.id);
    else told.set(now.id, now);
    const lines = wordsFor(event, now, before, nameOf, wasAway);
    if (event.type === 'resumed') wasAway = false;
    else if (now.mine && now.state === 'suspect') wasAway = true;
    for (const line of lines) note(line);
  };
  for (const type of ['joined', 'state', 'metadata', 'left', 'removed', 'resumed'] as const) cluster.on(type, onEvent);
  cluster.on('change', show);

  cluster.on(chat, ({ data, from, direct }: Message<{ text: string }>) => {
    const text = textOf(data?.text, '…');
    const person = personOf(from, cluster, welcome);
    picture.travel(direct ? 'direct' : 'broadcast', from.id, direct ? [cluster.id] : [cluster.id, ...others()]);
    picture.say(from.id, text);
    showChat({ ...person, name: nameOf(from.id) }, text, direct ? ' to you only' : '');
  });
  cluster.handle(howAreYou, ({ from }) => {
    void picture.travel('question', from.id, [cluster.id]).then(() => picture.travel('answer', cluster.id, [from.id]));
    note(['note', `${personOf(from, cluster, welcome).name} requested your status`]);
    return { text: `mood: ${me().mood}; a tab on ${navigator.platform || 'an unknown platform'}` };
  });

  at<HTMLFormElement>('say').addEventListener('submit', (event) => {
    event.preventDefault();
    const input = at<HTMLInputElement>('text');
    const text = textOf(input.value);
    if (!text) return;
    if (!running) return write(at('unsent'), 'Not sent: the demo has ended.');
    const to = at<HTMLSelectElement>('to').value;
    const isGone = to !== '' && !others().includes(to);
    write(at('unsent'), isGone ? `Not sent: ${nameOf(to)} is not here. Wait, or choose somebody else.` : '');
    if (isGone) return;
    picture.travel(to ? 'direct' : 'broadcast', cluster.id, to ? [to] : others());
    picture.say(cluster.id, text);
    const heading = showChat(me(), text, to ? ` to ${nameOf(to)} alone` : '');
    const sent = to ? cluster.send(to, chat, { text }) : cluster.broadcast(chat, { text });
    sent.catch((error) => heading.append(` (may not have arrived: ${error.message})`));
    input.value = '';
  });

  at('say').addEventListener('input', () => write(at('unsent'), ''));

  const about = at<HTMLFormElement>('about');
  const [name, mood] = [at<HTMLInputElement>('name'), at<HTMLInputElement>('mood')];
  name.value = me().name;
  mood.value = me().mood;
  for (const colour of COLOURS) about.querySelector('fieldset')?.append(colourChoice(colour, colour === me().colour));
  about.addEventListener('submit', (event) => {
    event.preventDefault();
    const colour = new FormData(about).get('colour');
    cluster.setMetadata({ name: textOf(name.value, me().name), mood: textOf(mood.value), colour });
  });

  told.set(cluster.id, me());
  show();
  void watchRunning((names) => {
    running = names;
    show();
  });

  // The three servers vote. A tab only observes.
  const election = await createElection(cluster, { name: ELECTION, voters: welcome.members.map(({ id }) => id) });
  const showLeader = () => {
    leaderId = election.leader?.name;
    note(['note', leaderId ? `${nameOf(leaderId)} is the leader` : 'No leader is known']);
    show();
  };
  election.on('change', showLeader);
  if (election.leader) showLeader();
}

function colourChoice(colour: string, checked: boolean): HTMLLabelElement {
  const label = document.createElement('label');
  label.className = `colour-${colour}`;
  const input = document.createElement('input');
  Object.assign(input, { type: 'radio', name: 'colour', value: colour, checked });
  const text = document.createElement('span');
  text.textContent = colour;
  label.append(input, text);
  return label;
}

try {
  await run(await visit());
} catch (error) {
  status.textContent = error instanceof Error ? error.message : String(error);
}
