/** What the server and the page share. */
import { defineMessage, defineRequest } from 'isogossip/client';
import * as z from 'zod';

export const ROOM = 'lobby';
export const TEXT_MAX = 500;
export const ITEMS_MAX = 100;

const text = z.string().trim().min(1).max(TEXT_MAX);
// The server sets the optional fields, whatever a browser has sent.
const Line = z.strictObject({ text, name: z.string().optional(), at: z.number().optional() });
export const Presence = z.strictObject({ typing: z.boolean().default(false), name: z.string().optional() });

export type Line = z.infer<typeof Line>;
export type Presence = z.infer<typeof Presence>;
export interface Item {
  text: string;
  name: string;
  at: number;
}

export const chat = defineMessage('chat', Line);
export const addItem = defineRequest('addItem', { request: z.object({ key: z.uuid(), text }) });
export const removeItem = defineRequest('removeItem', { request: z.object({ key: z.uuid() }) });
