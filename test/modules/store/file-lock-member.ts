/** For `file-lock.io.test.ts`, a thread or a process of its own: it opens a store's file, says how that went, and keeps it until it is ended. */
import process from 'node:process';
import { parentPort, workerData } from 'node:worker_threads';
import { storeFile } from '../../../src/modules/store/file.node.js';

const storage = storeFile({ path: workerData ?? process.argv[2] });
const outcome = await storage
  .open(() => ({ put: new Map(), drop: [], floor: 0 }))
  .then(
    () => 'open',
    (error) => error.message,
  );
if (parentPort) parentPort.on('message', () => {}).postMessage(outcome);
else {
  process.stdout.write(`${outcome}\n`);
  setInterval(() => {}, 1000);
}
