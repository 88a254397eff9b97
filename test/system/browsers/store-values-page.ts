/** A page that saves unusual values in IndexedDB, reads them again, and shows the result. */
import { peerDatabase } from '../../../src/cluster/peers/peer-database.js';
import { indexedDbStorage } from '../../../src/modules/store/indexed-db.js';

const fine = (nanoseconds: number) => Object.assign(new Date(7), { nanoseconds });
const value = { text: '\ufeffa', dates: [fine(1), new Date(8), { 2: fine(3), 1: fine(2) }], big: 2n ** 63n };
const change = { put: new Map([['r\0k', [0, 'k', '', 'a'.repeat(16), 1, 0, 0, value]]]), drop: [], floor: 0 };

/** JSON that keeps what `toJSON` would hide. */
const show = (data: unknown) =>
  JSON.stringify(data, function (this: Record<string, unknown>, key, item) {
    const given = this[key];
    if (given instanceof Date) return [item, { ...given }];
    return typeof item === 'bigint' ? `${item}n` : item;
  });

const first = indexedDbStorage({ name: 'values', persist: false });
await first.open(() => change);
await first.save(change);
await first.close();
const [saved] = await indexedDbStorage({ name: 'values', persist: false }).open(() => change);
const [before, after] = [change, saved].map((one) => show(one?.put.get('r\0k')));

await peerDatabase('values').save(['wss://a/']);
const peers = await peerDatabase('values').load();
(document.getElementById('state') as HTMLElement).textContent = `${after === before ? 'unchanged' : after} ${peers}`;
