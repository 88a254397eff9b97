/** The cluster overview: the picture if all servers fit into it, otherwise a grid with one square for each. */
import type { MemberRow } from '../view.js';
import { at, fill, make } from './dom.js';
import { isGoneLeaf } from './members.js';
import { createPicture, type Person } from './picture.js';

/** The width that the picture needs for each member. */
const MEMBER_PX = 45;
const MEMBERS_MAX = 12;
const CELL = 20;
const COLOURS = { member: 'sky', gateway: 'lilac', leaf: 'peach' };

/** Returns the function that draws the members. */
export function createClusterPicture(): (members: readonly MemberRow[]) => void {
  const panel = at('cluster');
  const picture = createPicture(at<SVGSVGElement>('picture'));
  let members: readonly MemberRow[] = [];

  function draw(): void {
    const capacity = Math.min(MEMBERS_MAX, panel.clientWidth / MEMBER_PX);
    // The table lists troubled members first. Here, each member keeps its place.
    const sorted = members.filter((member) => !isGoneLeaf(member)).sort((a, b) => (a.id < b.id ? -1 : 1));
    const servers = sorted.filter(({ role }) => role !== 'leaf');
    const crowded = servers.length > capacity;
    // Leaves need more space, because they are drawn outside the ring of servers.
    const drawn = 1.5 * sorted.length <= capacity ? sorted : servers;
    panel.classList.toggle('grid', crowded);
    picture.show(crowded ? [] : drawn.map(toPerson));
    drawGrid(at<SVGSVGElement>('grid'), crowded ? servers : []);
  }

  new ResizeObserver(draw).observe(panel);
  return (next) => {
    members = next;
    draw();
  };
}

function toPerson({ id, name, role, via, state, leader }: MemberRow): Person {
  return {
    id,
    name,
    colour: COLOURS[role],
    kind: role === 'leaf' ? 'tab' : role,
    via,
    state,
    mine: false,
    leader,
    caption: `${leader ? 'leader' : role}, ${state}`,
  };
}

function drawGrid(svg: SVGSVGElement, members: readonly MemberRow[]): void {
  const columns = Math.max(6, Math.ceil(Math.sqrt((members.length * svg.clientWidth) / (svg.clientHeight || 1))));
  svg.setAttribute('viewBox', `0 0 ${columns * CELL} ${Math.ceil(members.length / columns) * CELL}`);
  const cells = members.map(({ name, state, leader }, i) => {
    const transform = `translate(${((i % columns) + 0.5) * CELL} ${(Math.floor(i / columns) + 0.5) * CELL})`;
    const title = make('title', {}, `${name}: ${state}`);
    if (state !== 'alive' || leader)
      return make('use', { transform, href: `#sign-${leader ? 'leader' : state}` }, title);
    return make('rect', { transform, x: '-7.5', y: '-7.5', width: '15', height: '15', rx: '4' }, title);
  });
  fill(svg, cells);
}
