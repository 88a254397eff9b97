/** A stand-in for a language model. Replace `model` with a call to yours, as the README shows. */
import { setTimeout as sleep } from 'node:timers/promises';

const TOKEN_MS = 60;

export const standInText = (prompt: string) => `This is a stand-in, not a language model. You asked: “${prompt}”

While these words arrive, open this page in another tab. It shows the same answer, even from the other replica. Then \
reload: the answer catches up and goes on, because it runs on a server and does not depend on your connection.

Press Stop in any tab, and it ends in all of them, marked as incomplete. A private window is another user, who sees \
none of this.

To get real answers, replace the generator in model.ts with one that yields the tokens of your model.`;

/** Yields the answer piece by piece. `signal` aborts at the stop button, and when a shutdown cuts the answer short. */
export async function* model(prompt: string, signal: AbortSignal): AsyncGenerator<string> {
  for (const token of standInText(prompt).split(/(?<=\S)(?=\s)/)) yield await sleep(TOKEN_MS, token, { signal });
}
