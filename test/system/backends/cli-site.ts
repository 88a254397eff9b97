/** Replicas of the chat application as processes, and the CLI with the same variables. */
import { onTestFinished } from 'vitest';
import { KEY, REPLICA } from '../../support/chat/chat.js';
import { SECRET } from '../../support/io/databases.js';
import { freePort } from '../../support/io/free-port.js';
import { Program } from '../../support/io/program.js';

export type Variables = Record<string, string>;

export class Site {
  readonly variables: Variables;

  /** @param own - the further variables of the replica with an HTTP port. The CLI does not get them. */
  constructor(
    url: string,
    private readonly own: (port: number) => Variables = () => ({}),
  ) {
    const name = crypto.randomUUID();
    // A crash during a run is a warning for `doctor`, so the schedule does not fire.
    this.variables = {
      ISOGOSSIP_BACKEND: url,
      ISOGOSSIP_KEY: KEY,
      ISOGOSSIP_CLUSTER_NAME: name,
      REPORT_CRON: '0 0 29 2 *',
    };
  }

  /** Starts Node, until the end of the test. */
  node(args: readonly string[], variables: Variables = {}): Program {
    const program = new Program(process.execPath, args, { ...this.variables, ...variables });
    onTestFinished(() => program.kill());
    return program;
  }

  /** Starts a replica, and waits until it is ready. */
  async start() {
    const port = await freePort();
    const program = this.node([REPLICA, '127.0.0.1', String(port)], this.own(port));
    const { member: id, address } = JSON.parse(await program.prints(/^\{"event":"started".*\}$/m));
    await program.prints(/^listening$/m);
    while (!(await fetch(`http://127.0.0.1:${port}/gossip/ready`)).ok) await new Promise((r) => setTimeout(r, 100));
    return { program, port, id: id as string, address: address as string };
  }

  /** Runs a command to its end. @throws if it prints the password. */
  async cli(command: string, variables?: Variables): Promise<{ status: unknown; output: string }> {
    const program = this.node(['dist/cli/main.js', ...command.split(' ')], variables);
    const status = await program.ended;
    if (program.printed.includes(SECRET)) throw new Error(`the password was printed: ${program.printed}`);
    return { status, output: program.printed };
  }
}
