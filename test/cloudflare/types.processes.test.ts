/** A room compiles with Cloudflare's own types, and needs no cast. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { install } from '../../tools/packages.mjs';
import { ts } from '../support/typescript.js';

const WORKER = `
import { defineMessage, defineRequest } from 'isogossip';
import { defineRoom, type RoomParts } from 'isogossip/cloudflare';

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function typeOf<A>(value: A): { is<B>(...proof: Same<A, B> extends true ? [] : [never]): true };

type Account = { id: string; role: 'admin' | 'reader' };
type Card = { id: string; owner: string };
declare function findAccount(secret: string, ticket: string): Promise<Account | undefined>;
const chat = defineMessage<string, string, 'chat'>('chat');
const rename = defineRequest<string, void>('rename');

// As \`wrangler types\` writes it.
declare global {
  namespace Cloudflare {
    interface Env { SECRET: string; ROOM: DurableObjectNamespace<Room>; OTHER: DurableObjectNamespace<Annotated> }
  }
}

export class Room extends defineRoom(({ env, ctx }) => ({
  async authorize({ ticket }) {
    typeOf(env.SECRET).is<string>();
    const session = await findAccount(env.SECRET, ticket);
    return session ? { user: session.id, session } : 'please log in';
  },
  expose: [chat, rename],
  authorizeChannel: ({ session }) => typeOf(session).is<Account>(),
  sharedState: {
    load: (board) => ctx.storage.sql.exec<Card>('SELECT id, owner FROM cards WHERE board = ?', board).toArray()
      .map((card) => [card.id, card]),
    filter: (from, card) => typeOf(card).is<Card>() && typeOf(from.session).is<Account>(),
  },
  setup({ cluster, gateway }) {
    cluster.handle(rename, ({ from }) => void typeOf(from.session).is<Account | undefined>());
    gateway.on('connected', ({ session }) => typeOf(session).is<Account>());
    gateway.on('disconnected', ({ session }) => typeOf(session).is<Account | undefined>());
  },
})) {
  announce(text: string) {
    return this.use(({ channels }) => channels.publish('room', chat, text));
  }
  count() {
    return this.use(({ store }) => store.counter('visits').value);
  }
  override async alarm() {
    typeOf(this.env.SECRET).is<string>();
    await this.ctx.storage.setAlarm(Date.now() + 1000);
  }
  override async fetch(request: Request) {
    return super.fetch(request);
  }
}

export class OwnEnv extends defineRoom(({ env }: RoomParts<{ KEY: number }>) => ({
  authorize: () => ({ session: env.KEY }),
  expose: [chat, rename],
  onPublish: ({ data }) => typeOf(data).is<string>(),
  authorizeChannel: ({ session }) => typeOf(session).is<number>(),
})) {}

export class Annotated extends defineRoom(({ env }: RoomParts) => ({
  authorize: () => ({ session: env.SECRET }),
  sharedState: { load: () => new Map([['a', 1]]), filter: (from, row) => typeOf([from.session, row] as const).is<readonly [string, number]>() },
})) {}

export class Plain extends defineRoom({
  authorize: () => true,
  setup: ({ env }) => typeOf(env.SECRET).is<string>(),
}) {}

export default {
  async fetch(request, env) {
    typeOf(await env.ROOM.getByName('a').count()).is<number>();
    return env.ROOM.getByName('a').fetch(request);
  },
} satisfies ExportedHandler<Cloudflare.Env>;
`;

const cloudflare = join(await install('workerd'), '@cloudflare/workers-types/index.d.ts');

test('env, the session and rows have their types', { timeout: 60_000 }, () => {
  const path = fileURLToPath(new URL('worker.ts', import.meta.url)).replaceAll('\\', '/');
  const options = {
    strict: true,
    noImplicitOverride: true,
    skipLibCheck: true,
    target: ts.ScriptTarget.ESNext,
    module: ts.ModuleKind.ESNext,
    moduleResolution: ts.ModuleResolutionKind.Bundler,
    lib: ['lib.esnext.d.ts'],
    types: [],
  };
  const host = ts.createCompilerHost(options);
  const { readFile } = host;
  host.readFile = (file) => (file === path ? WORKER : readFile(file));
  const problems = ts.getPreEmitDiagnostics(ts.createProgram([cloudflare, path], options, host));
  expect(ts.formatDiagnostics(problems, host)).toBe('');
});
