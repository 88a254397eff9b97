// Pages, the server and the services share these types. Senders and receivers check the data against its schema.
import { defineMessage, defineRequest } from 'isogossip';
import * as z from 'zod';

export const chat = defineMessage('chat', z.strictObject({ text: z.string().min(1).max(500) }));
export const greet = defineRequest('greet', { request: z.null(), response: z.string() });
export const roll = defineRequest('roll', {
  request: z.strictObject({ sides: z.int().min(2).max(100) }),
  response: z.string(),
});

/** A pointer's position, in percent of the window. */
export const moved = defineMessage('moved', z.strictObject({ x: z.number(), y: z.number() }));
