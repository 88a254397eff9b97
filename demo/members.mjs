/**
 * The demo's three members: each is a process of its own, `member.mjs`, and what it tells is what it believes about the
 * others. They talk to each other only through the cluster; the demo just listens and gives commands.
 */
import { fork } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { fileURLToPath } from 'node:url';

const MEMBER = fileURLToPath(new URL('member.mjs', import.meta.url));
const NAMES = ['Ada', 'Ben', 'Cleo'];
const COLOURS = ['sky', 'mint', 'lemon'];
/** As many are gateways, so that a tab can go from one to the other. */
const GATEWAYS = 2;
const FIRST_MOOD = 'fresh';
/** A member that leaves says so and ends within a second; one that does not is ended. */
const LEAVE_MS = 3000;
const UNAVAILABLE = { status: 503, headers: { 'content-type': 'text/plain' }, body: 'No member is running.' };

/**
 * Makes the three, none of them running yet.
 *
 * @returns an EventEmitter: `changed` after anything worth a new picture, `log` with a line for people.
 */
export function createMembers() {
  const key = randomBytes(32);
  const out = new EventEmitter();
  const members = NAMES.map((name, i) => ({
    number: i + 1,
    name,
    id: randomUUID(),
    /** stopped, starting, running */
    phase: 'stopped',
    child: undefined,
    address: '',
    /** What tabs dial, once it is known; the same after a restart, as the tabs keep it. */
    gateway: i < GATEWAYS ? { url: undefined } : undefined,
    mood: '',
    leads: false,
    /** What this member believes: id of another member -> its state, name, mood and, for a tab, its gateway. */
    others: new Map(),
    heard: [],
  }));
  const nameOf = (id) => members.find((member) => member.id === id)?.name ?? 'somebody';
  const running = () => members.filter(({ phase }) => phase === 'running');
  let broadcasts = 0;
  let requests = 0;

  const log = (text) => {
    out.emit('log', text);
    out.emit('changed');
  };

  function take(member, { event, member: other, address, url, previous, text, direct, token }) {
    switch (event) {
      case 'started':
        Object.assign(member, { phase: 'running', address });
        if (member.gateway) member.gateway.url = url;
        log(`${member.name} is up, process ${member.child.pid}, at ${address}`);
        join(member);
        return;
      case 'member':
        if (other.state === 'removed') member.others.delete(other.id);
        else member.others.set(other.id, other);
        log(beliefText(member.name, other, previous, nameOf));
        return;
      case 'metadata': {
        const before = member.others.get(other.id);
        member.others.set(other.id, other);
        if (before && before.name !== other.name)
          log(`${member.name} sees that ${before.name} is now called ${other.name}`);
        if (before && before.mood !== other.mood) log(`${member.name} sees ${other.name}'s new mood: ${other.mood}`);
        return;
      }
      case 'message':
        member.heard.push(text);
        log(`${member.name} received a ${direct ? 'direct message' : 'broadcast'} from ${other.name}: "${text}"`);
        return;
      case 'elected':
        member.leads = true;
        log(`${member.name} is elected leader, with fencing token ${token}`);
        return;
      case 'lost':
        member.leads = false;
        log(`${member.name} is no longer the leader`);
        return;
      case 'asked':
        log(`${member.name} received a request from ${other.name}`);
        return;
      case 'error':
        log(`${member.name}: ${text}`);
        return;
    }
  }

  const send = (member, command) => member.child.send(command, () => {}); // it may have just died

  /** One address of the cluster is enough to become a member of it; the first of all has nobody to join. */
  function join(member) {
    const addresses = running().flatMap((other) => (other === member ? [] : [other.address]));
    if (addresses.length > 0) send(member, { cmd: 'join', addresses });
  }

  /** Starts a member. Its id stays the same, so that the others know it again. */
  function start(member) {
    const { id, name, number, gateway } = member;
    const child = fork(MEMBER, { stdio: ['ignore', 'ignore', 'pipe', 'ipc'], serialization: 'advanced' });
    Object.assign(member, { child, phase: 'starting', mood: FIRST_MOOD, heard: [] });
    member.others.clear();
    let trouble = '';
    child.stderr.setEncoding('utf8').on('data', (text) => {
      trouble = text.trim().split('\n').at(-1);
    });
    child.on('message', (event) => take(member, event));
    child.on('error', (error) => log(`${name} failed to start: ${error.message}`));
    member.ended = new Promise((resolve) => {
      child.on('close', (code) => {
        Object.assign(member, { phase: 'stopped', leads: false });
        member.others.clear();
        if (code === 0) log(`${name} has left`);
        else if (code) log(`${name} exited with code ${code}: ${trouble}`);
        else out.emit('changed');
        resolve();
      });
    });
    const bind = gateway?.url ? new URL(gateway.url).host : '127.0.0.1:0';
    send(member, {
      id,
      key,
      voters: members.map((one) => one.id),
      metadata: { name, mood: FIRST_MOOD, colour: COLOURS[number - 1] },
      ...(gateway && { gateway: { bind, ...out.page } }),
    });
    out.emit('changed');
  }

  return Object.assign(out, {
    all: members,
    /** Whose pages may come to the gateways, and what they show: `origin` and `ticket`. Set before anybody starts. */
    page: { origin: '', ticket: '' },
    running,
    start,
    /** Browser tabs, as one of the members knows them. */
    tabs() {
      const others = [...(running()[0]?.others.values() ?? [])];
      return others
        .filter(({ via, state }) => via && (state === 'alive' || state === 'suspect'))
        .map(({ via, ...tab }) => ({ ...tab, gateway: nameOf(via) }));
    },
    /** Passes a request to the dashboard of a running member, as a load balancer would. */
    dashboard(url) {
      const [member] = running();
      if (!member) return Promise.resolve(UNAVAILABLE);
      const { child } = member;
      const number = ++requests;
      return new Promise((resolve) => {
        const finish = (response) => {
          child.off('message', onMessage).off('close', onClose);
          resolve(response);
        };
        const onMessage = (event) => event.event === 'served' && event.number === number && finish(event);
        const onClose = () => finish(UNAVAILABLE);
        child.on('message', onMessage).on('close', onClose);
        send(member, { cmd: 'serve', request: { number, url } });
      });
    },
    /** Kills without a word: the others have to find out. */
    kill(member) {
      log(`${member.name} is killed (SIGKILL): it cannot send a leave message`);
      member.child.kill('SIGKILL');
    },
    broadcast(member) {
      broadcasts++;
      const text = `hello number ${broadcasts}`;
      log(`${member.name} broadcasts "${text}" to all members`);
      send(member, { cmd: 'say', text });
      return text;
    },
    setMood(member, mood) {
      member.mood = mood;
      log(`${member.name} sets its metadata: mood = ${mood}`);
      send(member, { cmd: 'mood', mood });
    },
    /** Ends all: they are asked to leave, and made to if they do not. */
    async stop() {
      const alive = members.filter(({ phase }) => phase !== 'stopped');
      for (const member of alive) send(member, { cmd: 'leave' });
      const force = setTimeout(() => {
        for (const { child } of alive) child.kill('SIGKILL');
      }, LEAVE_MS);
      await Promise.all(alive.map(({ ended }) => ended));
      clearTimeout(force);
    },
  });
}

function beliefText(observer, { name, state, via }, previous, nameOf) {
  switch (state) {
    case 'alive':
      if (previous === 'unknown')
        return `${observer} discovers ${name}${via ? `, a tab connected via ${nameOf(via)}` : ''}`;
      return `${observer} sees ${name} alive again (was ${previous})`;
    case 'suspect':
      if (via) return `${observer} suspects ${name}: its gateway or its connection is gone`;
      return `${observer} suspects ${name}: no response to direct or indirect probes`;
    case 'dead':
      return previous === 'leaving' ? `${observer} sees that ${name} is gone` : `${observer} marks ${name} as dead`;
    case 'leaving':
      return `${observer} sees that ${name} is leaving`;
    default:
      return `${observer} removes ${name} from its member list`;
  }
}
