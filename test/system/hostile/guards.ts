/** The product's guards, each with the role whose history detects its removal. */
import type { Guard } from './broken.js';
import type { Role } from './speakers.js';

interface Watched extends Guard {
  role: Role;
  /** The packet kinds to send most often, as `speakers.ts` names them. */
  topic: RegExp;
}

export const GUARDS: readonly Watched[] = [
  {
    role: 'a stranger',
    topic: /^attach$/,
    file: 'gateway/admission.ts',
    text: 'return notAuthorized(request);',
    without: 'return {};',
  },
  {
    role: 'a stranger',
    topic: /^(relay 129|request 200)$/,
    file: 'wire/env.ts',
    text: "if (!plaintext) throw new GossipError('ERR_CIPHER', 'the frame cannot be decrypted with any key in the keyring');\n    return plaintext;",
    without: 'return plaintext ?? sealed;',
  },
  {
    role: 'a stranger',
    topic: /^message 130$/,
    file: 'protocol/history.ts',
    text: 'return false;\n    }\n    ofSender.add(messageId);',
    without: 'return direct;\n    }\n    ofSender.add(messageId);',
  },
  {
    role: 'a page',
    topic: /./,
    file: 'protocol/leaf-host/gateway-rules.ts',
    text: 'event.packet.from === leaf.id',
    without: 'true',
  },
  {
    role: 'a page',
    topic: /^message 96 .* vote$/,
    file: 'modules/quorum/member.ts',
    text: 'if (from.via && (this.#automatic || !this.#maySay(value, from))) {',
    without: 'if (false) {',
  },
  {
    role: 'a member',
    topic: /^message 96 lock.* append$/,
    file: 'modules/quorum/voter.ts',
    text: 'if (!message || !isNamed(from, name)) {',
    without: 'if (!message) {',
  },
  {
    role: 'a member',
    topic: /^message 96 .* append$/,
    file: 'modules/quorum/messages.ts',
    text: 'return shape && fits(value, ENVELOPE) && fits(value, shape) ?',
    without: 'return shape && fits(value, ENVELOPE) ?',
  },
  {
    role: 'a member',
    topic: /^(news|state)$/,
    file: 'protocol/member.ts',
    text: 'if (aheadMs <= this.apartMaxMs) return false;',
    without: 'return false;',
  },
  {
    role: 'a Go peer',
    topic: /./,
    file: 'protocol/go/peers.ts',
    text: "if (row.dialect !== 'v1') return false;",
    without: '',
  },
];
