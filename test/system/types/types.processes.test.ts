/**
 * Compiles the type tests of this folder, and the code in the README and docs, against the built package. They share one
 * program, because reading the libraries is the slow part.
 */
import { readdirSync } from 'node:fs';
import { dirname } from 'node:path';
import type { CompilerOptions, SourceFile } from 'typescript';
import { expect, test } from 'vitest';
import { blocksOf, pages, quotesApplication, ROOT, usesFramework } from '../../support/io/docs.js';
import { ts } from '../../support/typescript.js';
import { documented } from '../docs/doc-examples.js';
import { MONITORING_PAGE } from '../monitoring/recipes.js';

/** Globals that the code in the docs assumes. */
const GIVEN = `
  import type { Server } from 'node:http';
  import type { Cluster, MessageType } from 'isogossip';
  import type { Channels } from 'isogossip/channels';
  import type { Client, Subscription } from 'isogossip/client';
  import type { Election } from 'isogossip/election';
  import type * as gateways from 'isogossip/gateway';
  import type * as listeners from 'isogossip/transport/websocket-listener';
  import type { Locks } from 'isogossip/lock';
  import type { QuorumStorage } from 'isogossip/quorum';
  import type { Ring } from 'isogossip/ring';
  import type { Store } from 'isogossip/store';
  import type { Simulation } from 'isogossip/testing';
  import type { HibernationContext } from 'isogossip/transport/websocket-hibernation';
  import type { Transport } from 'isogossip';
  declare global {
    var authorize: gateways.Authorize;
    var channels: Channels;
    var chat: MessageType<{ text: string }>;
    var client: Client;
    var cluster: Cluster;
    var context: HibernationContext;
    var db: any;
    var consumer: { stop(): Promise<void> };
    var election: Election;
    var gateway: gateways.Gateway;
    var locks: Locks;
    var ring: Ring;
    var room: Subscription;
    var sim: Simulation;
    var storage: QuorumStorage;
    var store: Store;
    var transport: Transport;
    var server: Server;
    var sessions: { find(cookie: string | undefined): Promise<{ id: string; tenant: string } | undefined> };
    var createGateway: typeof gateways.createGateway;
    var webSocketListener: typeof listeners.webSocketListener;
    var Bun: { serve(options: object): { pendingRequests: number } };
    var Deno: {
      serve(options: object, handler: (request: Request, info: { completed: Promise<void> }) => Response | Promise<Response>): unknown;
      exit(): never;
    };
  }`;

/** One file for each block that names a file. The other blocks of a section share one. */
function programs(): Map<string, { code: string; title: string }> {
  const files = new Map<string, { code: string; title: string }>();
  for (const { page, section, language, code, file } of pages.flatMap(blocksOf)) {
    if ((language !== 'ts' && language !== 'js') || usesFramework(code)) continue;
    // `npm run test:monitoring` installs that page's SDKs, and compiles it.
    if (page === MONITORING_PAGE) continue;
    // Its files depend on zod, pg and React. `test/system/browsers/rooms-guide.browser.ts` compiles them.
    if (page === 'docs/guide/rooms.md') continue;
    // `test/system/runtime/cloudflare.runtime.ts` compiles them with Cloudflare's types.
    if (page === 'docs/integrations/cloudflare.md') continue;
    if (quotesApplication(page)) continue;
    const title = `${page}: ${section}`;
    const slug = title.replace(/\W+/g, '-');
    const name = file ? `${dirname(page).replaceAll('/', '-')}/${file}` : `${slug}.${language === 'ts' ? 'ts' : 'mjs'}`;
    const path = `${ROOT}dist.docs/${name}`;
    files.set(path, { title, code: (files.get(path)?.code ?? 'export {};') + code });
  }
  for (const { name, example } of documented()) {
    const title = `the docstring of ${name}`;
    if (example && !usesFramework(example))
      files.set(`${ROOT}dist.docs/examples/${name}.ts`, { title, code: `${example}export {};\n` });
  }
  return files;
}

const files = programs();
const given = new Map([[`${ROOT}dist.docs/given.d.ts`, GIVEN]]);
const ours = readdirSync(`${ROOT}test/system/types`)
  .filter((name) => name.endsWith('.test-d.ts'))
  .map((name) => `${ROOT}test/system/types/${name}`);

const { config } = ts.readConfigFile(`${ROOT}tsconfig.json`, ts.sys.readFile);
const { options } = ts.parseJsonConfigFileContent({ ...config, include: [], files: [] }, ts.sys, ROOT);
const read = new Map<string, SourceFile | undefined>();
const host = ts.createCompilerHost(options);
const { fileExists, readFile, getSourceFile } = host;
const written = (path: string) => given.get(path) ?? files.get(path)?.code;
host.fileExists = (path) => written(path) !== undefined || fileExists(path);
host.readFile = (path) => written(path) ?? readFile(path);
host.directoryExists = undefined as never;
// All programs read the same libraries.
host.getSourceFile = (path, ...more) => {
  if (!read.has(path)) read.set(path, getSourceFile(path, ...more));
  return read.get(path);
};

/** Compiles files together. @returns a function that lists a file's errors. */
function compiler(paths: readonly string[], more: CompilerOptions = {}): (path: string) => string[] {
  const program = ts.createProgram([...paths, ...given.keys()], { ...options, ...more }, host);
  return (path) =>
    ts.getPreEmitDiagnostics(program, program.getSourceFile(path)).map(({ messageText, file, start = 0 }) => {
      const line = (file?.getLineAndCharacterOfPosition(start).line ?? 0) + 1;
      return `${files.get(path)?.title ?? path}, line ${line}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`;
    });
}

const extension = (which: string) => [...files.keys()].filter((path) => path.endsWith(which));
const compiled = compiler([...ours, ...extension('.ts')]);

test.each(ours.map((path) => path.slice(ROOT.length)))('%s', { timeout: 60_000 }, (path) => {
  expect(compiled(ROOT + path)).toEqual([]);
});

test('TypeScript and JavaScript of the pages compile against the package', { timeout: 60_000 }, () => {
  const titles = [...files.values()].map(({ title }) => title);
  for (const page of [
    'docs/guide/leaves.md',
    'docs/guide/server.md',
    'docs/start.md',
    'docs/guide/groups.md',
    'docs/guide/schedule.md',
    'docs/guide/locks.md',
    'docs/guide/store.md',
  ]) {
    expect(titles.filter((title) => title.startsWith(page)).length, page).toBeGreaterThan(1);
  }
  // JavaScript examples have no type arguments, so their message data is `unknown`.
  const inJavaScript = compiler(extension('.mjs'), { checkJs: true, strict: false });
  const problems = [
    ...extension('.ts').flatMap(compiled),
    ...extension('.mjs')
      .flatMap(inJavaScript)
      .filter((text) => !text.endsWith("on type 'unknown'.")),
  ];
  expect(problems).toEqual([]);
});
