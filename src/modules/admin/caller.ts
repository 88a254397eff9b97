/**
 * Sends admin requests to addresses. The caller need not be a member and need not listen: each
 * response returns on the connection of its request.
 */
import type { Clock } from '../../base/clock.js';
import { within } from '../../base/deadline.js';
import { GossipError, type GossipErrorCode } from '../../base/errors.js';
import type { Cipher } from '../../cipher/cipher.js';
import type { Transport } from '../../transport/transport.js';
import type { Call, RequestBody, ResponseBody } from './calls.js';
import { encodeFrame, REQUEST, RESPONSE, randomId, readBody, readHead, UNREADABLE } from './frames.js';

/** The addresses whose latest challenge is kept. Source: guess, above most clusters. */
const PEERS_MAX = 4096;

/** The latest challenge of a peer, and the index of the cipher that it could read. */
interface Peer {
  readonly challenge: string | undefined;
  readonly cipher: number;
}

/** Whether calls to an address use the connection that also carries the cluster's traffic. */
export function sharesConnection(address: string): boolean {
  return /^((srv\+)?wss?|relay):/i.test(address);
}

export class Caller {
  readonly #peers = new Map<string, Peer>();
  /** Requests over WebSocket, by id. Their responses arrive through {@link receive}. */
  readonly #waiting = new Map<string, (frame: Uint8Array) => void>();

  /** @param ciphers - tried in turn until the peer can decrypt the request. Empty: no encryption. */
  constructor(
    private readonly transport: Transport,
    private readonly ciphers: readonly Cipher[],
    private readonly clock: Clock,
  ) {}

  /**
   * @param to - the id of the member that is expected at the address.
   * @throws GossipError `ERR_KEY` if the keys differ, the transport's errors, and those of the call.
   */
  async call(addresses: string, to: string | undefined, call: Call, timeoutMs: number): Promise<unknown> {
    const address = this.dialable(addresses);
    let { challenge, cipher: index } = this.#peers.get(address) ?? { challenge: undefined, cipher: 0 };
    let untried = this.ciphers.length - 1;
    for (let challenges = 0; challenges < 3;) {
      const id = randomId();
      const cipher = this.ciphers[index];
      const body: RequestBody = { ...call, to, challenge };
      const frame = await this.#exchange(
        address,
        id,
        await encodeFrame({ kind: REQUEST, id }, body, cipher),
        timeoutMs,
      );
      const head = readHead(frame);
      if (head?.id === id && head.kind === UNREADABLE) {
        if (untried-- <= 0) throw this.#keyError(address, (await readBody<{ hasKey: boolean }>(frame))?.hasKey);
        index = (index + 1) % this.ciphers.length;
        continue;
      }
      if (head?.id !== id || head.kind !== RESPONSE) {
        throw new GossipError('ERR_FRAME', `${address} sent a response that is no admin frame`);
      }
      const response = await readBody<ResponseBody>(frame, cipher);
      if (!response) {
        const why = `${address} encrypts with a key that is missing here; pass all keys of the cluster`;
        throw new GossipError('ERR_KEY', why);
      }
      challenge = response.challenge;
      if (this.#peers.size >= PEERS_MAX) this.#peers.clear();
      this.#peers.set(address, { challenge, cipher: index });
      if (response.error) throw new GossipError(response.error.code as GossipErrorCode, response.error.message);
      if ('result' in response) return response.result;
      challenges++;
    }
    throw new GossipError('ERR_UNREACHABLE', `several members respond at ${address}; use the address of one member`);
  }

  /** Handles a frame that may be a response over WebSocket. */
  receive(frame: Uint8Array): void {
    this.#waiting.get(readHead(frame)?.id ?? '')?.(frame);
  }

  /** The first of a member's addresses that the transport can connect to. */
  dialable(addresses: string): string {
    return addresses.split(' ').find((one) => this.transport.carriage(one)) ?? addresses;
  }

  async #exchange(address: string, id: string, frame: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    if (!sharesConnection(address)) return this.transport.request(address, frame, { timeoutMs });
    const work = new Promise<Uint8Array>((resolve, reject) => {
      this.#waiting.set(id, resolve);
      this.transport.send(address, frame, { reliable: true, connection: 'shared' }).catch(reject);
    });
    const late = `no response from ${address} in ${timeoutMs} ms`;
    return within(this.clock, timeoutMs, { work }, late).finally(() => this.#waiting.delete(id));
  }

  #keyError(address: string, hasKey: boolean | undefined): GossipError {
    if (!hasKey) return new GossipError('ERR_KEY', `${address} has no key, but the request was encrypted with one`);
    return new GossipError(
      'ERR_KEY',
      this.ciphers.length > 0
        ? `wrong key: ${address} cannot decrypt the request; check the key and the cipher`
        : `${address} requires the cluster key; set ISOGOSSIP_KEY or pass --key-file`,
    );
  }
}
