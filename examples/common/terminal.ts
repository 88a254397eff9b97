// Reads commands from the terminal: the ones all examples share, plus each example's own.
import { createInterface } from 'node:readline';
import type { Cluster } from 'isogossip';

/** A command handler. `words` are the arguments after the command's name. */
export type Command = (words: string[]) => unknown;

/** Runs commands until `exit`, end of input or Ctrl-C, then leaves the cluster gracefully. */
export function terminal(cluster: Cluster, own: Record<string, Command> = {}): void {
  const show = (values: object) =>
    Object.entries(values)
      .map(([key, value]) => `${key} = ${value}`)
      .join(', ');
  const commands: Record<string, Command> = {
    whoami: () => console.log(cluster.id, cluster.address),
    peers() {
      for (const { id, address, state, metadata } of cluster.members()) {
        console.log(`${id}  ${address}  ${state}  ${show(metadata)}`.trimEnd());
      }
    },
    'set-meta': ([key = '', ...value]) => cluster.setMetadata({ [key]: value.join(' ') }),
    'get-meta': ([id = '', key = '']) => console.log(`${key} = ${cluster.member(id)?.metadata[key]}`),
    'show-meta': ([id = '']) => console.log(show(cluster.member(id)?.metadata ?? {})),
    ...own,
    help: () => console.log(Object.keys(commands).join(', ')),
    exit: () => input.close(),
  };
  const input = createInterface({ input: process.stdin });
  input.on('line', async (line) => {
    const [name = '', ...words] = line.trim().split(/\s+/);
    try {
      if (name) await (commands[name] ?? (() => console.log(`unknown command ${name}; type help for a list`)))(words);
    } catch (error) {
      console.log(String(error));
    }
  });
  input.once('close', async () => {
    await cluster.leave(); // also closes stores and elections
    // An open stdin pipe would keep the process running.
    process.stdin.destroy();
  });
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => input.close());
}
