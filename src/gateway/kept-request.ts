/** A connection's first request, kept for later calls of `authorize`. As text, it takes a fraction of the memory. */
import { type Metadata, NO_METADATA } from '../base/metadata.js';
import type { AcceptedInfo } from '../transport/accepted-request.js';
import { decodeValue, encodeValue, type WireEnv } from '../wire/env.js';
import { type Claim, type ConnectionRequest, leafRequest } from './admission.js';

interface Fields extends Omit<AcceptedInfo, 'headers'> {
  readonly headers: [string, string][];
  readonly claim: Omit<Claim, 'metadata'>;
}

export class KeptRequest {
  readonly #text: string;
  readonly #metadata: Uint8Array | undefined;

  constructor(
    { url, headers, remoteAddress }: AcceptedInfo,
    { metadata, ...claim }: Claim,
    private readonly env: WireEnv,
  ) {
    this.#text = JSON.stringify({ url, headers: [...(headers ?? [])], remoteAddress, claim });
    // A copy, because the codec's result may be part of a larger buffer.
    this.#metadata = metadata === NO_METADATA ? undefined : Uint8Array.from(encodeValue(metadata, env));
  }

  get bytes(): number {
    return this.#text.length + (this.#metadata?.length ?? 0);
  }

  read(): ConnectionRequest {
    const { headers, claim, ...info } = JSON.parse(this.#text) as Fields;
    const metadata = this.#metadata ? (decodeValue(this.#metadata, this.env) as Metadata) : NO_METADATA;
    return leafRequest({ ...info, headers: new Headers(headers) }, { ...claim, metadata });
  }
}
