/** The page: it shows the user's latest question, from whichever tab, and reads the stream that answers it. */
import { clientStreams, connect, type GossipError } from 'isogossip/client';
import { answer, PROMPT_MAX, type Question } from '../answer.js';

/** Every replica's URL. Behind a load balancer, `connect('/gossip')` is enough. */
declare const GATEWAYS: string[];

const RETRY_MS = 1000;
const element = <T = HTMLElement>(id: string) => document.getElementById(id) as T;
const input = element<HTMLInputElement>('prompt');
const ask = element<HTMLButtonElement>('ask');

// The replica that served this page comes first.
const client = connect({ gateways: ['/gossip', ...GATEWAYS.filter((url) => new URL(url).host !== location.host)] });
const streams = clientStreams(client);
let shown: Question | undefined;

function showStatus(state: 'running' | 'complete' | 'incomplete', text: string): void {
  element('reply').className = state;
  element('status').textContent = text;
  element('stop').hidden = state !== 'running';
  ask.hidden = ask.disabled = state === 'running';
}

function showProblem(error?: Error): void {
  element('problem').textContent = error ? `That failed: ${error.message}.` : '';
}

/** Repeats a call while it fails temporarily, as it does without a connection. */
async function retry<T>(call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!(error as GossipError).temporary) throw error;
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}

/** Shows a question and its answer, until another one takes its place. */
async function show(question: Question | undefined, opened?: AsyncIterable<string>): Promise<void> {
  if (question?.id === shown?.id) return;
  shown = question;
  element('turn').hidden = !question;
  element('question').textContent = question?.prompt ?? '';
  element('answer').textContent = '';
  if (!question) return showStatus('complete', '');
  const end: typeof showStatus = (...status) => void (shown === question && showStatus(...status));
  showStatus('running', 'Answering…');
  try {
    const tokens = opened ?? (await retry(() => streams.resume(answer, question.id)));
    if (!tokens) return end('incomplete', 'This answer is no longer kept. Ask again.');
    for await (const token of tokens) {
      if (shown !== question) return;
      element('answer').append(token); // as text: a model's output is as untrusted as a user's
    }
    // Only a whole answer ends without an error.
    end('complete', 'Complete');
  } catch (error) {
    const { code, message } = error as GossipError;
    end('incomplete', `Incomplete: ${code === 'ERR_ABORTED' ? 'you stopped this answer' : message}.`);
  }
}

input.maxLength = PROMPT_MAX;
element('form').addEventListener('submit', async (event) => {
  event.preventDefault();
  const question = { id: crypto.randomUUID(), prompt: input.value };
  showProblem();
  ask.disabled = true;
  try {
    // With an id, the answer goes on without this tab.
    void show(question, await streams.open(answer, question, { id: question.id }));
    if (input.value === question.prompt) input.value = '';
  } catch (error) {
    showProblem(error as Error);
    ask.disabled = Boolean(ask.hidden);
  }
});

element('stop').addEventListener('click', () => {
  showProblem();
  if (shown) streams.cancel(answer, shown.id).catch(showProblem);
  input.focus();
});

client.on('status', ({ status }) => {
  const refusal = status === 'refused' && client.error?.message;
  element('connection').textContent = status === 'connected' ? 'Connected' : refusal || 'Connecting…';
  element('connection').className = status;
});

retry(() => client.subscribe('questions')).then((questions) => {
  questions.on<Question>('state', (entries) => show(entries.get('latest')));
  questions.on('closed', showProblem);
}, showProblem);
