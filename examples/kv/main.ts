// A key-value store that is replicated to all members.
import { createStore } from 'isogossip/store';
import { start } from '../common/member.ts';
import { type Command, terminal } from '../common/terminal.ts';

const cluster = await start();
const store = await createStore(cluster);
// It opens with the data that the others already have.
for (const [key, value] of store.entries()) console.log(`${key} is now ${value}`);
store.watch({ prefix: '' }, ({ key, value }) => {
  console.log(value === undefined ? `${key} was deleted` : `${key} is now ${value}`);
});

const commands: Record<string, Command> = {
  set: ([key = '', ...words]) => store.set(key, words.join(' ')),
  get: ([key = '']) => console.log(`${key} = ${store.get(key) ?? 'nothing'}`),
  delete: ([key = '']) => store.delete(key),
  keys: () => console.log(store.keys().join(', ')),
};
terminal(cluster, commands);
