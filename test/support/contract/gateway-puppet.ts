/** The messages between the gateway contract and its puppet: a full member that the tests control remotely. */
import { defineMessage, defineRequest, type Member, type Metadata } from '../../../src/index.js';

/** A command for the puppet. The *caller* is the leaf that sends it. */
export type Command =
  | { do: 'broadcast'; text: string; tag?: string }
  | { do: 'send'; text: string }
  /** Sends a request to the caller, who can abort it with `asked`. @returns an {@link Outcome}. */
  | { do: 'ask'; type: number; data: unknown; timeoutMs: number }
  | { do: 'set'; values: Metadata }
  /** @returns the puppet's view of a member, once it matches `like`. */
  | { do: 'see'; id: string; like: { state?: Member['state']; via?: string; step?: unknown } }
  /** @returns the messages received from the caller, once there are `count`. */
  | { do: 'heard'; count: number }
  /** @returns the latest arguments of `authorize` for the caller. */
  | { do: 'admission' }
  /** @returns the counters of the caller's gateway. */
  | { do: 'count' };

/** The result of a request that the puppet sent. */
export type Outcome = { answer: unknown } | { code: string };

/** The puppet's record of a received message. */
export interface Heard {
  text: string;
  tag: string;
  direct: boolean;
}

/** The arguments that `authorize` received. */
export interface Asked {
  ticket: string;
  inUrl: string;
  protocols: string[];
}

export const command = defineRequest<Command, unknown>(140);
/** Closes the named gateway and then opens it again. */
export const restart = defineMessage<'one' | 'two'>(141);
/** Notifies the sender of a `silent` request that it has arrived. */
export const asked = defineMessage<null>(142);

export const chat = defineMessage<string>(129);
/** Every member handles these two. */
export const sum = defineRequest<{ a: number; b: number }, number>(130);
export const echo = defineRequest<unknown, unknown>(131);
/** In order: the handler throws, never responds, or does not exist. */
export const failing = defineRequest<null, null>(132);
export const silent = defineRequest<null, null>(133);
export const unhandled = defineRequest<null, null>(134);

/** Converts a member to a value that every codec supports. */
export const plain = (member: Member): Metadata => ({ ...member, via: member.via ?? '' });
