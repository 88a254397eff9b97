/** What the server and the page share. */
import type { Schema } from 'isogossip';
import { defineStream } from 'isogossip/client';

/** `id` is also the id of the stream that answers it. */
export interface Question {
  id: string;
  prompt: string;
}

export const PROMPT_MAX = 2000;

/** A minimal Standard Schema. Your application can pass one of Zod, Valibot or ArkType. */
const question: Schema<Question> = {
  '~standard': {
    version: 1,
    vendor: 'assistant',
    validate(value) {
      const { id, prompt } = Object(value);
      if (typeof id !== 'string' || !/^[\w-]{1,64}$/.test(id)) return { issues: [{ message: 'the id is invalid' }] };
      if (typeof prompt !== 'string' || !prompt.trim() || prompt.length > PROMPT_MAX)
        return { issues: [{ message: `a question has 1 to ${PROMPT_MAX} characters` }] };
      return { value: { id, prompt } };
    },
  },
};

export const answer = defineStream<Question, string>('answer', { request: question });
