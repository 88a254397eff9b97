/** Runs the page's Sentry recipe alone and beside its OpenTelemetry setup. */
import { writeFileSync } from 'node:fs';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { endAll, Program } from '../../support/io/program.js';
import { startCollector } from './collector.js';
import { FOLDER, recipe } from './recipes.js';

const USERS = ['ada', '', 'ben'];
const SETUPS = { alone: '', 'with OpenTelemetry': recipe('otel.mjs') };

/** The handlers of all users overlap. Each captures an error, and returns what cannot be encoded. */
const program = (around: string) => `
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, defineRequest } from 'isogossip/client';
import { startServer } from 'isogossip/server';
import { withSpan } from './tracing.mjs';

const users = ${JSON.stringify(USERS)};
const types = users.map((user) => defineRequest('of:' + user));
const authorize = ({ ticket }) => !ticket || { user: ticket };
const server = await startServer({ env: {}, tracing: { around: ${around} }, authorize, expose: types });
const http = createServer().listen(0, '127.0.0.1');
server.attach(http);
await once(http, 'listening');
const waiting = [];
for (const [at, ticket] of users.entries()) {
  server.cluster.handle(types[at], async () => {
    await new Promise((resume) => waiting.push(resume) === users.length && waiting.forEach((one) => one()));
    Sentry.captureException(new Error('own:' + ticket));
    return Object.create({ [Symbol.toStringTag]: 'Row' + at });
  });
  connect({ gateways: 'ws://127.0.0.1:' + http.address().port + '/gossip', ticket }).request(types[at]).catch(() => {});
}`;

afterEach(() => endAll());

test.each(['alone', 'with OpenTelemetry'] as const)('Sentry %s never names the wrong user', async (setup) => {
  const { errors, env, close } = await startCollector();
  onTestFinished(() => void close());
  const around = setup === 'alone' ? 'reportErrors' : '(call, run) => withSpan(call, () => reportErrors(call, run))';
  writeFileSync(`${FOLDER}users-setup.mjs`, SETUPS[setup]);
  writeFileSync(`${FOLDER}users.mjs`, recipe('sentry.mjs') + program(around));
  const server = new Program(process.execPath, ['--import', './users-setup.mjs', 'users.mjs'], env, FOLDER);
  await vi.waitFor(() => expect(errors, server.printed).toHaveLength(2 * USERS.length), { timeout: 30_000 });
  for (const [at, name] of USERS.entries()) {
    const details = { handler: `request of:${name}`, user: name || undefined };
    expect(errors).toContainEqual({ ...details, message: expect.stringContaining(`cannot encode a Row${at}`) });
    expect(errors).toContainEqual({ ...details, message: `own:${name}` });
  }
});
