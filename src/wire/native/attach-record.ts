/**
 * The record in a leaf's attach packet. A leaf has no address, so that field carries the fingerprint and the name of its
 * codec. A gateway can then report another codec even if it cannot decode the metadata.
 */
import { codecFingerprint, isOwnFingerprint } from '../codec-identity.js';
import type { MemberRecord } from '../packet.js';
import type { Field } from './fields.js';
import { ownRecord, readRecord } from './packet-codec.js';

/** Longer names are cut, to stay below `limits.stringBytesMax`. */
const NAME_MAX = 32;

/** The field as a leaf has it. Only gateways read it, so pages do not load that code. */
export const sentAttachRecord: Field<MemberRecord> = {
  write(w, value, env) {
    const address = `codec ${codecFingerprint(env)} ${env.codec.name.slice(0, NAME_MAX)}`;
    ownRecord.write(w, { ...value, address, revision: undefined }, env);
  },
  read: (r, env) => ownRecord.read(r, env),
};

/** A received record has `otherCodec` if the leaf's codec is incompatible with ours. */
export const attachRecord: Field<MemberRecord> = {
  write: (w, value, env) => sentAttachRecord.write(w, value, env),
  read(r, env) {
    const namedCodec = ({ address }: MemberRecord): string | undefined => {
      const [, fingerprint, name] = /^codec (\d+) (.{0,32})$/.exec(address) ?? [];
      const isOurs = name === env.codec.name.slice(0, NAME_MAX) || isOwnFingerprint(Number(fingerprint), env);
      return isOurs ? undefined : name;
    };
    const record = readRecord(r, env, (unread, _, error) => {
      if (namedCodec(unread) === undefined) throw error;
    });
    const otherCodec = namedCodec(record);
    return { ...record, address: '', revision: 2, ...(otherCodec !== undefined && { otherCodec }) };
  },
};
