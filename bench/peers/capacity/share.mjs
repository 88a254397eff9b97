// @ts-check
// One server's share of a cluster's chat, if each room is spread over as many servers as possible.

/**
 * Places the users of a room that has at least one of them on server 0.
 * @param {number} size @param {number} roomSize @param {() => number} random
 * @returns {number[]} the server of each user.
 */
export function placeRoom(size, roomSize, random) {
  const unused = [...Array(size).keys()];
  const order = Array.from({ length: size }).flatMap(() => unused.splice(Math.floor(random() * unused.length), 1));
  const servers = Array.from({ length: roomSize }, (_, user) => Number(order[user % size]));
  return servers.includes(0) ? servers : placeRoom(size, roomSize, random);
}

/**
 * Of `size` messages in the cluster, lists those that reach server 0: from its `own` client, from another server for a
 * `shared` room, or for a `foreign` room that has no user here.
 * @param {number} size @param {number} roomSize @param {boolean} receivesAll
 * @returns {('own' | 'shared' | 'foreign')[]}
 */
export function arrivals(size, roomSize, receivesAll) {
  const length = receivesAll ? size : Math.min(size, roomSize);
  return Array.from({ length }, (_, i) => (i === 0 ? 'own' : i < roomSize ? 'shared' : 'foreign'));
}
