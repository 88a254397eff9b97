import { createGroup } from 'isogossip/group';
import { greet, roll } from '../messages.ts';
import { find, handler } from './dom.ts';
import { leaf } from './leaf.ts';

/** The page finds each service by its tag. */
export function showServices(): () => void {
  const greeters = createGroup(leaf, { tag: 'greeter' });
  const dice = createGroup(leaf, { tag: 'dice' });
  const show = (text: string) => find('output', 'answer').replaceChildren(text);
  // This waits for the first connection, and fails if the visitor has not logged in.
  greeters.requestAny(greet, null).then(show, console.info);
  find('button', 'greet').onclick = handler(async () => show(await greeters.requestAny(greet, null)));
  find('button', 'roll').onclick = handler(async () => show(await dice.requestAny(roll, { sides: 6 })));
  return () => {
    greeters.close();
    dice.close();
  };
}
