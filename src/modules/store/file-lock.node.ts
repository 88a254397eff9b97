/**
 * The lock of a store's file: a second file that names the thread which has the store open. The lock of a thread that
 * has ended does not count. That also holds when another process or thread has got its number, as after a restart of
 * the machine or of a container.
 */
import { randomUUID } from 'node:crypto';
import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { uptime } from 'node:os';
import { copyOwner, PRIVATE } from '../../base/files.node.js';

/**
 * The longest time in which a process checks and takes a lock. One that began earlier has ended. Source: guess, far
 * above what it takes.
 */
const TURN_MS = 10_000;
/** The longest time between taking the lock and opening the file. Source: guess, above the time to read 100 MB. */
const OPENING_MS = 2000;

/**
 * The start of every lock of this process. The UUID tells copies of this module apart. A whole lock
 * is `pid uuid:descriptor`, followed on Linux by `thread start boot`. A lock that an earlier release
 * has left behind may have no descriptor.
 */
const OURS = `${process.pid} ${randomUUID()}`;

/**
 * Takes the lock of a file.
 * @returns a function that releases the lock.
 * @throws Error: another store has the file open, in this process or in another one, or the lock cannot be written.
 */
export async function lockFile(path: string): Promise<() => void> {
  for (;;) {
    const { unlock, waitMs } = takeLock(path);
    if (unlock) return unlock;
    await new Promise((resolve) => setTimeout(resolve, waitMs));
  }
}

/**
 * Several threads may find the lock of a thread that has ended. Each checks and writes under a short lock of its own,
 * so that only the first one takes it.
 * @returns `unlock` when the lock is ours. Otherwise the milliseconds after which to look again.
 */
function takeLock(path: string): { unlock?: () => void; waitMs?: number } {
  const name = `${path}.lock`;
  const turn = `${name}.turn`;
  try {
    writeFileSync(turn, '', { flag: 'wx', mode: PRIVATE });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    const { mtimeMs = Date.now() } = statSync(turn, { throwIfNoEntry: false }) ?? {};
    // The wall clock may have been set back since.
    if (Math.abs(Date.now() - mtimeMs) < TURN_MS) throw new Error('another process is opening it');
  }
  try {
    const waitMs = checkOwner(path, name);
    return waitMs === 0 ? { unlock: writeLock(path, name) } : { waitMs };
  } finally {
    rmSync(turn, { force: true });
  }
}

/**
 * Writes the lock and keeps it open. Threads share descriptors, so the others can check that it is
 * still held.
 * @returns a function that releases the lock.
 */
function writeLock(path: string, name: string): () => void {
  // A process of another user may have left its lock behind, and so may this one.
  rmSync(name, { force: true });
  // Whoever may open the store must be able to read its lock.
  const descriptor = openSync(name, 'wx', (statSync(path, { throwIfNoEntry: false })?.mode ?? PRIVATE) & 0o666);
  copyOwner(path, descriptor);
  const unlock = () => {
    try {
      rmSync(name, { force: true });
    } finally {
      closeSync(descriptor);
    }
  };
  try {
    writeFileSync(descriptor, [`${OURS}:${descriptor}`, ...ownThread()].join(' '));
  } catch (error) {
    // On a full disk the file exists without its text.
    unlock();
    throw error;
  }
  return unlock;
}

/** Whether a descriptor of this process refers to the file. */
function isOpenHere(descriptor: number, name: string): boolean {
  try {
    const [open, file] = [fstatSync(descriptor, { bigint: true }), statSync(name, { bigint: true })];
    return open.ino === file.ino && open.dev === file.dev;
  } catch {
    return false;
  }
}

/**
 * @returns 0 when nobody has the file open. Otherwise the milliseconds after which to look again. @throws Error:
 *   another store has it open.
 */
function checkOwner(path: string, name: string): number {
  const owner = readIfThere(name);
  if (owner.startsWith(OURS)) throw new Error('this process has the store open already');
  const pid = Number.parseInt(owner, 10);
  if (!(pid > 0 && isRunning(pid))) return 0;
  const [, uuid, thread, start, boot] = owner.split(' ');
  const [, , ownBoot] = ownThread();
  if (thread && ownBoot) {
    if (boot !== ownBoot || hasEnded(pid, thread, start)) return 0;
    if (pid === process.pid) throw new Error('another thread of this process has the store open');
  } else if (pid === process.pid) {
    // An earlier process had our number, which is usual in a container, or the thread has ended.
    if (!isOpenHere(Number(uuid?.split(':')[1]), name)) return 0;
    throw new Error(`another thread of this process has the store open; if it has ended, remove ${name}`);
  } else if (uuid) {
    const ageMs = Date.now() - (statSync(name, { throwIfNoEntry: false })?.mtimeMs ?? 0);
    const isOpen = hasOpen(pid, path);
    if (isOpen === false) return Math.max(0, OPENING_MS - Math.abs(ageMs));
    // The lock is older than the start of the machine, so no running process wrote it.
    if (isOpen === undefined && ageMs > uptime() * 1000) return 0;
  }
  // A bare pid was not written by a store. Another program protects the file, perhaps a backup.
  throw new Error(`process ${pid} seems to have the store open; if it does not, remove ${name}`);
}

/** Returns this thread's id, its start time and the boot id, which together are unique. Empty without `/proc`. */
function ownThread(): string[] {
  try {
    const thread = readlinkSync('/proc/thread-self').split('/').at(-1) as string;
    const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    return [thread, startOf(process.pid, thread), boot];
  } catch {
    return [];
  }
}

/** The start time of a thread, in ticks since the machine started. @throws Error: there is no such thread. */
function startOf(pid: number, thread: string): string {
  const stat = readFileSync(`/proc/${pid}/task/${thread}/stat`, 'latin1');
  // The 22nd field. The second one is a name in parentheses, which may contain spaces and parentheses.
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19] as string;
}

function hasEnded(pid: number, thread: string, start: string | undefined): boolean {
  // Linux may hide the processes of other users.
  if (!existsSync(`/proc/${pid}/task`)) return false;
  try {
    return startOf(pid, thread) !== start;
  } catch {
    return true;
  }
}

/** Whether a process has a file open; `undefined` where that cannot be seen. */
function hasOpen(pid: number, path: string): boolean | undefined {
  try {
    const file = statSync(path, { throwIfNoEntry: false });
    return readdirSync(`/proc/${pid}/fd`).some((fd) => {
      const open = statSync(`/proc/${pid}/fd/${fd}`, { throwIfNoEntry: false });
      return file !== undefined && open?.ino === file.ino && open.dev === file.dev;
    });
  } catch {
    return undefined;
  }
}

function readIfThere(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    return '';
  }
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}
