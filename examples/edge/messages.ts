import { defineMessage, defineRequest } from 'isogossip/client';
import * as z from 'zod';

export const chat = defineMessage('chat', z.string().max(500));
export const setTopic = defineRequest('setTopic', { request: z.string().max(100) });
export const presence = z.object({ typing: z.boolean() });
