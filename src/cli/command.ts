/** Runs one of the operator's commands: reads its options, connects on demand, and prints safely. */
import { once } from 'node:events';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { errorMessage } from '../base/errors.js';
import { printable } from '../base/line-logger.js';
import type { GossipError } from '../index.js';
import type { Operator } from '../modules/admin/admin.js';
import { bad, forShell, OPTIONS, type Option, optionLines, parse } from './args.js';
import { CONNECTION_OPTIONS, type ConnectionValues, connect, MEMBER_ONLY_OPTIONS } from './connect.js';
import { Output } from './output.js';
import { jsonText } from './values.js';

/** The environment of a running command. */
interface Run {
  /** The parsed options, by their names on the command line. */
  readonly values: Readonly<Record<string, string | boolean | (string | boolean)[] | undefined>>;
  /** The values of {@link Command.argument}. */
  readonly args: readonly [string, ...string[]];
  /** Connects to the cluster. The connection is closed when the command ends. */
  connect(): Promise<Operator>;
  /** Writes lines to standard output, without control characters. */
  print(...lines: string[]): void;
  /** The same for standard error. */
  note(...lines: string[]): void;
  /** Prints a result: as JSON with `--json`, and otherwise as lines. */
  show(result: unknown, lines: () => readonly string[]): void;
  /** Asks on standard error. @returns the next line of standard input; empty at its end. */
  prompt(question: string): Promise<string>;
  /** Resolves on SIGINT or SIGTERM, or when standard output is closed. */
  stopped(): Promise<void>;
}

/** A command other than `member`. */
export interface Command {
  readonly summary: string;
  /** The placeholder of its one required argument, if it has one. */
  readonly argument?: string;
  /** The argument may be given several times. */
  readonly isRepeatable?: true;
  readonly options?: Readonly<Record<string, Option>>;
  /** It needs no cluster, and has no connection options. */
  readonly isOffline?: true;
  /** @returns the exit status. */
  run(run: Run): Promise<number>;
}

/** Errors in the command line, which exit with 2. All others exit with 1. */
const USAGE_ERRORS = ['ERR_OPTION', 'ERR_ADDRESS'];

function usageOf(name: string, { argument, isRepeatable }: Command): string {
  return argument ? `${name} ${argument}${isRepeatable ? '...' : ''}` : name;
}

/** The start of the help text. */
export function commandList(commands: Readonly<Record<string, Command>>): string {
  const line = (usage: string, summary: string) => `  ${usage.padEnd(12)}  ${summary}`;
  return [
    'isogossip COMMAND [options]    "isogossip COMMAND --help" lists its options',
    '',
    line('member', 'run one cluster member'),
    ...Object.entries(commands).map(([name, command]) => line(usageOf(name, command), command.summary)),
  ].join('\n');
}

/** @returns the exit status. An error is printed as one line. */
export async function runCommand(name: string, command: Command, argv: readonly string[]): Promise<number> {
  const [output, errors] = [process.stdout, process.stderr].map(
    (stream) => new Output(stream, (count) => `${count} lines were dropped because they were read too slowly\n`),
  ) as [Output, Output];
  const write = (to: Output, lines: readonly string[]) =>
    to.write(() => lines.map((line) => `${printable(line)}\n`).join(''));
  let admin: Operator | undefined;
  try {
    const options = {
      ...command.options,
      ...(!command.isOffline && CONNECTION_OPTIONS),
      json: { type: 'boolean', help: 'print JSON' },
      help: OPTIONS.help,
    } as const;
    const parsed = parse<Record<string, Option>>(argv, { ...MEMBER_ONLY_OPTIONS, ...options });
    const values: Run['values'] = parsed.values;
    const usage = `isogossip ${usageOf(name, command)}`;
    if (values.help) {
      write(output, [`${usage} [options]     ${command.summary}`, '', ...optionLines(options)]);
      return 0;
    }
    const [argument = '', ...extra] = command.argument ? parsed.positionals : ['', ...parsed.positionals];
    if (extra.length > 0 && !command.isRepeatable) throw bad(`unexpected "${extra.join(' ')}" after "${usage}"`);
    if (command.argument && argument === '') throw bad(`${command.argument} is missing: ${usage}`);
    return await command.run({
      values,
      args: [argument, ...extra],
      async connect() {
        admin ??= await connect(values as ConnectionValues, process.env, (why) => write(errors, [`isogossip: ${why}`]));
        return admin;
      },
      print: (...lines) => write(output, lines),
      note: (...lines) => write(errors, lines),
      show: (result, lines) => write(output, values.json ? [jsonText(result)] : lines()),
      async prompt(question) {
        errors.write(() => printable(question));
        for await (const line of createInterface({ input: process.stdin })) return line;
        write(errors, ['']);
        return '';
      },
      stopped: async () =>
        void (await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM'), output.broken])),
    });
  } catch (error) {
    const { code, cause } = error as GossipError;
    const isLate = code === 'ERR_TIMEOUT' || (cause as GossipError | undefined)?.code === 'ERR_TIMEOUT';
    const hint = isLate ? '; on a slow link, raise --timeout' : '';
    write(errors, [`isogossip ${name}: ${forShell(errorMessage(error))}${hint}`]);
    return USAGE_ERRORS.includes(code) || (code === 'ERR_KEY' && !admin) ? 2 : 1;
  } finally {
    await Promise.all([output.flushed(), errors.flushed(), admin?.close()]);
  }
}
