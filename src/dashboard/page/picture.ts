/**
 * Draws the cluster as a graph. Members are nodes laid out by d3-force, tabs are linked to their gateways, and messages
 * are moving dots. Shape, colour and a label each show a member's state. It only renders its input.
 */
import {
  forceCollide,
  forceLink,
  forceManyBody,
  forceSimulation,
  forceX,
  forceY,
  type SimulationNodeDatum,
} from 'd3-force';
import { make, set } from './dom.js';
import { fitName } from './labels.js';

/** A member as the picture draws it. */
export interface Person {
  readonly id: string;
  readonly name: string;
  /** One of the colours in theme.css. */
  readonly colour: string;
  readonly kind: 'gateway' | 'member' | 'tab';
  /** The id of its gateway. */
  readonly via: string | undefined;
  readonly state: string;
  /** The member is this browser tab. */
  readonly mine: boolean;
  readonly leader: boolean;
  /** The line below its name. */
  readonly caption: string;
}

/** The style of a message in flight. */
export type Dot = 'broadcast' | 'direct' | 'question' | 'answer';

interface Node extends SimulationNodeDatum {
  person: Person;
  group: SVGElement;
  x: number;
  y: number;
}

interface Edge {
  source: Node;
  target: Node;
  line: SVGLineElement;
}

/** Left, top, right, bottom. */
type Box = readonly [number, number, number, number];

/** A speech bubble with a member's message. */
interface Bubble {
  group: SVGElement;
  box: SVGElement;
  tip: SVGElement;
  words: SVGElement;
  half: number;
}

interface Travelling {
  group: SVGElement;
  way: string[];
  startMs: number;
  arrived(): void;
}

const HOP_MS = 520;
/** With reduced motion, edges are highlighted for this long instead of showing a moving dot. */
const STILL_MS = 1400;
const DOTS_MAX = 150;
const BUBBLE_MS = 5000;
const BUBBLE_CHARS = 30;
/** The space around a node's centre, including its label. */
const ROOM = { x: 56, top: 68, bottom: 64 };
/** The default font size, which the picture's dimensions assume. */
const TEXT_PX = 16;
/** Below this width, the layout is more compact. */
const NARROW = 480;
const NARROW_ROW = 96;
const LEAF_DISTANCE = 108;
/** The angle between two tabs of one gateway. */
const FAN = 0.85;

/** Creates the picture in an empty `<svg>`. */
export function createPicture(svg: SVGSVGElement) {
  const still = matchMedia('(prefers-reduced-motion: reduce)');
  const layers = ['edges', 'nodes', 'dots', 'bubbles'].map((name) => svg.appendChild(make('g', { class: name })));
  const [edgeLayer, nodeLayer, dotLayer, bubbleLayer] = layers as [SVGElement, SVGElement, SVGElement, SVGElement];
  const nodes = new Map<string, Node>();
  const edges = new Map<string, Edge>();
  const travelling = new Set<Travelling>();
  const bubbles = new Map<string, Bubble>();
  const size = { width: 600, height: 420 };
  let frame = 0;

  const servers = () => [...nodes.values()].filter(isServer);
  /** Returns a node's target position. Servers surround the centre, and their tabs fan out from them. */
  const home = (node: Node): [number, number] => {
    const gateway = nodes.get(node.person.via ?? '');
    const all = servers();
    const at = all.indexOf(gateway ?? node);
    const { width, height } = size;
    if (at < 0) return [width / 2, height / 2];
    const tabs = gateway ? [...nodes.values()].filter(({ person }) => person.via === node.person.via) : [];
    if (all.length === nodes.size) {
      // Without tabs, the servers can use the whole area.
      const angle = (2 * Math.PI * at) / all.length - Math.PI / 2;
      const radiusY = all.length > 1 ? (height - ROOM.top - ROOM.bottom) / 2 : 0;
      const radiusX = Math.min(width / 2 - ROOM.x, radiusY * (1 + all.length / 8));
      return [width / 2 + Math.cos(angle) * radiusX, height / 2 + Math.sin(angle) * radiusY];
    }
    if (width < NARROW) {
      // One below the other, with their tabs on both sides.
      const y = ROOM.top + ((at + 0.5) * (height - ROOM.top - ROOM.bottom)) / all.length;
      const aside = 0.1 * (at % 2 ? 1 : -1);
      if (!gateway) return [width * (0.5 + aside), y];
      const place = tabs.indexOf(node);
      const rows = Math.ceil(tabs.length / 2);
      return [width * (place % 2 ? 0.84 : 0.16), y + (Math.floor(place / 2) - (rows - 1) / 2) * NARROW_ROW];
    }
    const angle = ((2 * at - 1) / all.length) * Math.PI - Math.PI / 2;
    const x = width / 2 + Math.cos(angle) * width * 0.25;
    const y = (height - ROOM.bottom + ROOM.top) / 2 + Math.sin(angle) * height * 0.21;
    if (!gateway) return [x, y];
    const fan = angle + (tabs.indexOf(node) - (tabs.length - 1) / 2) * FAN;
    return [x + Math.cos(fan) * LEAF_DISTANCE, y + Math.sin(fan) * LEAF_DISTANCE];
  };
  const links = forceLink<Node, Edge>().distance(LEAF_DISTANCE).strength(0.5);
  const pull = (node: Node) => (isServer(node) ? 0.5 : 0.25);
  const simulation = forceSimulation<Node>()
    .force('inside', keepInside)
    .force('links', links)
    .force(
      'apart',
      forceManyBody<Node>().strength((node) => (isServer(node) ? -520 : -380)),
    )
    .force(
      'room',
      forceCollide<Node>(() => (size.width < NARROW ? 50 : 54)),
    )
    .force('x', forceX<Node>((node) => home(node)[0]).strength(pull))
    .force('y', forceY<Node>((node) => home(node)[1]).strength(pull))
    .on('tick', draw)
    .stop();

  /** This is also a force, so that the neighbours of a node at the edge give way in a layout that is not animated. */
  function keepInside() {
    for (const node of nodes.values()) {
      node.x = Math.min(size.width - ROOM.x, Math.max(ROOM.x, node.x));
      node.y = Math.min(size.height - ROOM.bottom, Math.max(ROOM.top, node.y));
    }
  }

  function draw() {
    keepInside();
    for (const node of nodes.values()) {
      node.group.setAttribute('transform', `translate(${node.x.toFixed(1)} ${node.y.toFixed(1)})`);
      const { name, mine } = node.person;
      fitName(node, mine ? `${name} (you)` : name, nodes.values(), size.width);
    }
    for (const { source, target, line } of edges.values()) {
      set(line, { x1: source.x, y1: source.y, x2: target.x, y2: target.y });
    }
    const taken: Box[] = Array.from(nodes.values(), ({ x, y }) => [x - 40, y - 32, x + 40, y + 62]);
    for (const [id, bubble] of bubbles) {
      const node = nodes.get(id);
      if (node) taken.push(place(bubble, node, taken));
    }
  }

  /** Places a bubble above or below its node, where it covers the least. @returns its bounding box. */
  function place({ group, box, tip, words, half }: Bubble, { x, y }: Node, taken: readonly Box[]): Box {
    const places = [y - 65, y + 72].flatMap((top) =>
      [0, 16 - half, half - 16].map((aside): Box => {
        const middle = Math.min(size.width - half - 4, Math.max(half + 4, x + aside));
        return [middle - half, top, middle + half, top + 27];
      }),
    );
    const hidden = (one: Box) =>
      taken.reduce((sum, other) => sum + overlap(one, other), 0) + (one[1] < 0 || one[3] > size.height ? 1e6 : 0);
    const [best] = places.map((one) => [hidden(one), one] as const).sort(([a], [b]) => a - b) as [[number, Box]];
    const [left, top] = best[1];
    group.setAttribute('transform', `translate(${x.toFixed(1)} ${y.toFixed(1)})`);
    set(box, { x: left - x, y: top - y });
    set(words, { x: left + half - x, y: top - y + 18 });
    tip.setAttribute('transform', top < y ? 'translate(0 -40)' : 'translate(0 74) scale(1 -1)');
    return best[1];
  }

  /** Restarts the layout. It is animated unless the user prefers reduced motion. */
  function settle(alpha: number) {
    simulation.nodes([...nodes.values()]);
    links.links([...edges.values()].filter(({ target, source }) => !isServer(source) || !isServer(target)));
    if (still.matches) simulation.alpha(1).stop().tick(200);
    else simulation.alpha(Math.max(alpha, simulation.alpha())).restart();
    draw();
  }

  new ResizeObserver(() => {
    const { clientWidth, clientHeight } = svg;
    if (clientWidth === 0) return;
    // Scale with the page's font size, as far as the width allows.
    const textScale = Number.parseFloat(getComputedStyle(document.documentElement).fontSize) / TEXT_PX;
    const scale = Math.max(1, Math.min(textScale, clientWidth / NARROW));
    Object.assign(size, { width: clientWidth / scale, height: clientHeight / scale });
    svg.setAttribute('viewBox', `0 0 ${size.width} ${size.height}`);
    settle(0.6);
  }).observe(svg);

  function show(people: readonly Person[]) {
    let moved = false;
    for (const person of people) {
      const node = nodes.get(person.id);
      if (!node) {
        const at = nodes.get(person.via ?? '');
        const [x, y] = at ? [at.x + 40, at.y + 40] : [size.width / 2, size.height / 2];
        nodes.set(person.id, { person, x, y, group: nodeLayer.appendChild(make('g', {})) });
        moved = true;
      } else if (node.person.via !== person.via) moved = true;
      (nodes.get(person.id) as Node).person = person;
    }
    for (const [id, { group }] of nodes) {
      if (people.some((person) => person.id === id)) continue;
      group.remove();
      nodes.delete(id);
      bubbles.get(id)?.group.remove();
      bubbles.delete(id);
      moved = true;
    }
    for (const node of nodes.values()) drawNode(node);
    connect();
    if (moved) settle(0.7);
    else draw();
  }

  /** Updates the edges: one between every two servers, and one from each tab to its gateway. */
  function connect() {
    const wanted = new Map<string, [Node, Node]>();
    const all = servers();
    for (const [i, one] of all.entries()) {
      for (const other of all.slice(i + 1)) wanted.set(edgeKey(one.person.id, other.person.id), [one, other]);
    }
    for (const node of nodes.values()) {
      const gateway = nodes.get(node.person.via ?? '');
      if (gateway) wanted.set(edgeKey(node.person.id, gateway.person.id), [gateway, node]);
    }
    for (const [key, { line }] of edges) {
      if (wanted.has(key)) continue;
      line.remove();
      edges.delete(key);
    }
    for (const [key, [source, target]] of wanted) {
      const edge = edges.get(key) ?? {
        source,
        target,
        line: edgeLayer.appendChild(make('line', {}) as SVGLineElement),
      };
      const isHealthy = source.person.state === 'alive' && target.person.state === 'alive';
      edge.line.setAttribute('class', `${isServer(target) ? 'mesh' : 'leaf'} ${isHealthy ? 'whole' : 'broken'}`);
      edges.set(key, edge);
    }
  }

  /** The members that a message passes. */
  function wayOf(from: string, to: string): string[] {
    const [sender, receiver] = [nodes.get(from)?.person, nodes.get(to)?.person];
    const way = [from, sender?.via, receiver?.via, to].filter((id): id is string => id !== undefined && nodes.has(id));
    return way.filter((id, i) => id !== way[i - 1]);
  }

  /** Animates a dot from one member to others. Resolves when it has arrived. */
  async function travel(look: Dot, from: string, to: readonly string[]): Promise<void> {
    const colour = nodes.get(from)?.person.colour ?? 'none';
    // Skip the animation in a hidden tab.
    if (document.hidden) return;
    const arrivals: Promise<void>[] = [];
    for (const id of to) {
      const way = wayOf(from, id);
      if (id === from || way.length < 2 || travelling.size >= DOTS_MAX) continue;
      if (still.matches) lightUp(way);
      else {
        const group = dotLayer.appendChild(make('g', { class: `travelling colour-${colour}` }));
        group.append(make('use', { href: `#dot-${look}` }));
        const startMs = performance.now();
        arrivals.push(new Promise((arrived) => travelling.add({ group, way, startMs, arrived })));
      }
    }
    if (frame === 0) frame = requestAnimationFrame(move);
    await Promise.all(arrivals);
  }

  function move(nowMs: number) {
    for (const dot of travelling) {
      const hops = Math.max(0, nowMs - dot.startMs) / HOP_MS;
      const hop = Math.floor(hops);
      const [a, b] = [nodes.get(dot.way[hop] ?? ''), nodes.get(dot.way[hop + 1] ?? '')];
      if (!a || !b) {
        dot.group.remove();
        travelling.delete(dot);
        dot.arrived();
        nodes.get(dot.way.at(-1) ?? '')?.group.classList.add('reached');
        continue;
      }
      const t = ease(hops - hop);
      dot.group.setAttribute('transform', `translate(${a.x + (b.x - a.x) * t} ${a.y + (b.y - a.y) * t})`);
    }
    frame = travelling.size > 0 ? requestAnimationFrame(move) : 0;
  }

  function lightUp(way: string[]) {
    for (const [i, id] of way.entries()) {
      const line = edges.get(edgeKey(id, way[i + 1] ?? ''))?.line;
      line?.classList.add('lit');
      setTimeout(() => line?.classList.remove('lit'), STILL_MS);
    }
  }

  /** Shows a speech bubble at a member. */
  function say(id: string, text: string) {
    bubbles.get(id)?.group.remove();
    const characters = [...text];
    const short = characters.length > BUBBLE_CHARS ? `${characters.slice(0, BUBBLE_CHARS - 1).join('')}…` : text;
    const group = bubbleLayer.appendChild(make('g', { class: 'bubble' }));
    const box = group.appendChild(make('rect', { height: '27', rx: '9' }));
    const tip = group.appendChild(make('path', { d: 'M-6 1 0 9 6 1z' }));
    const words = group.appendChild(make('text', {}) as SVGTextElement);
    words.textContent = short;
    const half = words.getComputedTextLength() / 2 + 11;
    set(box, { width: half * 2 });
    bubbles.set(id, { group, box, tip, words, half });
    draw();
    setTimeout(() => {
      group.remove();
      if (bubbles.get(id)?.group === group) bubbles.delete(id);
    }, BUBBLE_MS);
  }

  return { show, travel, say };
}

function drawNode({ group, person }: Node): void {
  const { kind, state, colour, mine, name, leader, caption } = person;
  group.setAttribute('class', `node ${kind} ${state} colour-${colour}${mine ? ' mine' : ''}${leader ? ' leader' : ''}`);
  if (!group.firstChild) {
    if (mine) group.append(make('circle', { class: 'halo', r: '31' }));
    group.append(
      make('use', { class: 'body' }),
      make('text', { class: 'initial', y: '7' }),
      make('use', { class: 'state-sign', x: '19', y: '-19' }),
      make('use', { class: 'crown', href: '#sign-leader', transform: 'translate(-15 -27) rotate(-22)' }),
      make('text', { class: 'name', y: '43' }),
      make('text', { class: 'word', y: '58' }),
    );
    group.addEventListener('animationend', () => group.classList.remove('reached'));
  }
  const text = (part: string, value: string) => {
    const element = group.querySelector(`.${part}`);
    if (element && element.textContent !== value) element.textContent = value;
  };
  // Replicas differ only in their number, as in `api-2` and `10.0.0.2:8000`.
  text('initial', /[-.](\d{1,3})(:\d+)?$/.exec(name)?.[1] ?? ([...name][0] ?? '?').toUpperCase());
  text('word', caption);
  group.querySelector('.body')?.setAttribute('href', `#body-${kind}`);
  group.querySelector('.state-sign')?.setAttribute('href', `#sign-${state === 'unknown' ? 'dead' : state}`);
}

/** The area of the intersection of two boxes. */
function overlap(a: Box, b: Box): number {
  const width = Math.min(a[2], b[2]) - Math.max(a[0], b[0]);
  const height = Math.min(a[3], b[3]) - Math.max(a[1], b[1]);
  return Math.max(0, width) * Math.max(0, height);
}

const isServer = ({ person }: Node) => person.kind !== 'tab';
const edgeKey = (a: string, b: string) => [a, b].sort().join(' ');
const ease = (t: number) => (t < 0.5 ? 2 * t * t : 1 - (2 - 2 * t) ** 2 / 2);
