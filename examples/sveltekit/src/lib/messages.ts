/** What the server and the page share. */
import { defineRequest } from 'isogossip/client';
import { z } from 'zod';

export const Room = z.enum(['plans', 'ideas']);
export const Note = z.object({ text: z.string(), author: z.string() });
export type Room = z.infer<typeof Room>;
export type Note = z.infer<typeof Note>;

export const addNote = defineRequest('addNote', {
  request: z.object({ room: Room, text: z.string().min(1).max(500) }),
});
export const deleteNote = defineRequest('deleteNote', { request: z.object({ room: Room, key: z.string().max(100) }) });
