import { defineMessage, defineRequest, RequestError } from 'isogossip';
import { createStore } from 'isogossip/store';

const [vote, claim] = [defineRequest('vote'), defineRequest('claim')];
const [reveal, next] = [defineRequest('reveal'), defineRequest('next')];
const toTabs = [
  { message: defineMessage('chat'), broadcast: true },
  { request: defineRequest('nudge'), direct: true },
];
const roomOf = ({ tags }) => tags.find((tag) => tag.startsWith('room:'));

/** The gateway's options. A tab names its room in its ticket. */
export const accessRules = (checkLogin) => ({
  async authorize(request) {
    const name = request.ticket;
    if (!/^[\p{L}\p{M}\p{N}-]{1,60}$/u.test(name)) return "a room's name needs 1 to 60 letters, digits or hyphens";
    const login = await checkLogin(request, name);
    return login?.user ? { ...login, tags: [`room:${name}`] } : 'please log in as a user of this room';
  },
  authorizeChannel: (from, name) => ({ read: name === roomOf(from) }),
  expose: [{ leaves: /** @type {const} */ ('same-tag') }, ...toTabs, vote, claim, reveal, next],
  policy: {
    see: (tab, member) => !member.via || roomOf(member) === roomOf(tab), // only a leaf has `via`
    send: (tab, { kind, tag }) => kind !== 'broadcast' || tag === roomOf(tab),
  },
});

/** Handles the tabs' requests, and returns the gateway's option `sharedState`. */
export async function openRooms(cluster, ttlMs = 24 * 3600_000) {
  const store = await createStore(cluster, { name: 'rooms', durable: true, serverOnly: true });
  const save = (room, key, value) => store.set(`${room}/${key}`, value, { ttlMs });
  const hostOf = (room) => store.get(`${room}/host`);
  const roundOf = (room) =>
    Object.assign({ id: store.get(`${room}/played`) ?? '', shown: false }, store.get(`${room}/round`));

  cluster.handle(vote, async ({ data, from }) => {
    const room = roomOf(from);
    const { id, shown } = roundOf(room);
    if (![1, 2, 3, 5, 8, 13].includes(data?.card)) throw new RequestError('invalid', 'There is no such card.');
    if (shown || data.round !== id) throw new RequestError('closed', 'That round is over.');
    const cast = { user: from.user, round: id, card: data.card };
    await Promise.all([save(room, `vote/${from.user}`, cast), save(room, 'played', id)]);
  });
  cluster.handle(claim, async ({ from }) => {
    if (!cluster.health().ready) throw new RequestError('starting', 'The server is not ready. Please try again.');
    const room = roomOf(from);
    const tabs = cluster.members().filter((tab) => roomOf(tab) === room && ['alive', 'suspect'].includes(tab.state));
    if (tabs.some(({ user }) => user === hostOf(room))) throw new RequestError('taken', 'The host is still here.');
    await save(room, 'host', from.user);
  });
  async function setRound(from, round) {
    if (from.user !== hostOf(roomOf(from))) throw new RequestError('forbidden', 'Only the host may do that.');
    await Promise.all([save(roomOf(from), 'round', round), save(roomOf(from), 'host', from.user)]); // renews the role
  }
  cluster.handle(reveal, ({ from }) => setRound(from, { id: roundOf(roomOf(from)).id, shown: true }));
  cluster.handle(next, ({ from }) => setRound(from, { id: crypto.randomUUID(), shown: false }));

  // What one tab may know of its room. A hidden card never leaves the servers.
  return (from, room) => {
    const prefix = `${room}/vote/`;
    const voteKeys = new Set();
    function table(keys) {
      for (const key of keys) if (key.startsWith(prefix)) voteKeys.add(key);
      const { id, shown } = roundOf(room);
      const cast = [...voteKeys].map((key) => store.get(key)).filter((one) => one?.round === id);
      const votes = cast.map(({ user, card }) => [user, shown || user === from.user ? card : 'voted']);
      return { host: hostOf(room) ?? null, round: id, votes };
    }
    return {
      entries: () => new Map().set('table', table(store.keys({ prefix }))), // scans the whole store, so only here
      watch: (emit) => store.watch({ prefix: `${room}/` }, ({ key }) => emit('table', table([key]))),
    };
  };
}
