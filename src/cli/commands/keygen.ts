/** `isogossip keygen` prints a new key, and nothing else, so that its output can be a key file. */
import { randomBytes } from 'node:crypto';
import { aesGcm } from '../../cipher/aes-gcm.node.js';
import type { Command } from '../command.js';

export const keygen: Command = {
  summary: 'print a new cluster key',
  isOffline: true,
  async run({ show }) {
    const bytes = randomBytes(32);
    const key = bytes.toString('hex');
    const [fingerprint] = await aesGcm([bytes]).keyring.fingerprints();
    show({ key, fingerprint }, () => [key]);
    return 0;
  },
};
