#!/usr/bin/env node
/**
 * The `isogossip` CLI. `isogossip member` runs one member until the member is told to leave, and
 * exits with 0. If it cannot start, it prints one line to standard error and exits with 2. The
 * commands for operators are in `commands/`.
 */
import { readFileSync } from 'node:fs';
import process from 'node:process';
import { printable } from '../base/line-logger.js';
import { checkLoopbackNames } from '../cluster/loopback-names.node.js';
import { createGateway } from '../gateway/gateway.js';
import { createCluster, defineRequest, GossipError } from '../index.js';
import { readUnchecked, VARIABLES } from '../server/environment.node.js';
import { forShell, helpText, type MemberArgs, readArgs } from './args.js';
import { clusterOptions, gatewayOptions } from './cluster-options.js';
import { commandList, runCommand } from './command.js';
import { COMMANDS } from './commands/index.js';
import { createJsonFront } from './json-lines.js';
import { followKeys } from './keys.js';
import { createPersonFront } from './person.js';

const EXIT_USAGE = 2;

async function main(): Promise<number> {
  try {
    const typed = process.argv.slice(2);
    const argv = typed[0] === 'help' ? [...typed.slice(1), '--help'] : typed;
    const [name = '', ...rest] = argv;
    const command = Object.hasOwn(COMMANDS, name) && COMMANDS[name];
    if (command) return await runCommand(name, command, rest);
    const args = readArgs(argv, process.env);
    if (args === 'help') console.log(`${commandList(COMMANDS)}\n\n${helpText()}`);
    else if (args === 'version') console.log(packageVersion());
    else await member(args);
    return 0;
  } catch (error) {
    if (!(error instanceof GossipError)) throw error;
    console.error(printable(`isogossip: ${forShell(error.message)}`));
    return EXIT_USAGE;
  }
}

async function member(args: MemberArgs): Promise<void> {
  const { stdin, stdout, stderr } = process;
  const front = args.json
    ? createJsonFront({ input: stdin, output: stdout, errors: stderr })
    : createPersonFront(stdout, stderr);
  const { promise: stopping, resolve: stop } = Promise.withResolvers<void>();
  const signals = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;
  // The first signal makes the member leave, which may take a while. A second one kills the process.
  const onSignal = () => {
    for (const signal of signals) process.off(signal, onSignal);
    stop();
  };
  for (const signal of signals) process.on(signal, onSignal);

  const echoes = [...new Set(args.echoTypes)].map((type) => defineRequest(type));
  const leaves = await gatewayOptions(args);
  const options = await clusterOptions(args, front.logger);
  await checkLoopbackNames(options.transport, args.join);
  const cluster = await createCluster(options);
  if (args.keyFile && options.cipher) {
    const read = () => (readArgs(process.argv.slice(2), process.env) as MemberArgs).keys;
    followKeys(args.keyFile, args.cipher, read, options.cipher.keyring, front.logger);
  }
  if (args.join.length === 0 && readUnchecked(process.env, 'backend')) {
    const fix = 'pass --join with a member that has a port, or run "isogossip members" to list the replicas';
    front.logger.warn(`this command ignores ${VARIABLES.backend}, so it starts a cluster of its own; ${fix}`);
  }
  const gateway = leaves && (await createGateway(cluster, leaves));
  cluster.on('message', (message) => front.message(message));
  for (const echo of echoes) {
    cluster.handle(echo, ({ data, from }) => {
      front.message({ ...echo, data, from, tag: '' });
      return data;
    });
  }
  const joinFailed = (error: GossipError) => error.code !== 'ERR_CLOSED' && front.joinFailed(error);
  const joined = args.join.length > 0 ? cluster.join(args.join).catch(joinFailed) : undefined;
  front.attach(cluster, stop, gateway?.url, joined);
  await stopping;
  await cluster.leave().finally(() => front.stopped());
}

function packageVersion(): string {
  const manifest = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')) as {
    version: string;
  };
  return manifest.version;
}

const exitCode = await main();
// Standard input may still be open and would keep the process alive. All output has been written.
process.exit(exitCode);
