/**
 * Reads every source file and checks the rules of docs/internals/architecture.md: the order of layers, no import
 * cycles, no unused files, a pure core, documented exports, and no leftovers.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, normalize, relative } from 'node:path/posix';
import type { Identifier, Node, SourceFile, StringLiteral, VariableDeclaration } from 'typescript';
import { describe, expect, test } from 'vitest';
import { importable, sources } from '../tools/entries.mjs';
import { ts } from './support/typescript.js';

interface Import {
  /** A path from the root for our own files, the specifier as written for everything else. */
  target: string;
  own: boolean;
  typeOnly: boolean;
}

interface Source {
  path: string;
  tree: SourceFile;
  imports: Import[];
}

const files = ts.sys
  .readDirectory('src', ['.ts'])
  .map((path) => normalize(path))
  .sort();
const house = new Map(files.map((path) => [path, read(path)]));

function read(path: string): Source {
  const text = readFileSync(path, 'utf8');
  const tree = ts.createSourceFile(path, text, ts.ScriptTarget.ES2022, true);
  const imports: Import[] = [];
  const add = (specifier: string, typeOnly: boolean) => {
    const own = specifier.startsWith('.');
    imports.push({
      target: own ? join(dirname(path), specifier).replace(/\.js$/, '.ts') : specifier,
      own,
      typeOnly,
    });
  };
  const visit = (node: Node): void => {
    if (ts.isImportDeclaration(node)) {
      add((node.moduleSpecifier as StringLiteral).text, node.importClause?.isTypeOnly ?? false);
    } else if (ts.isExportDeclaration(node) && node.moduleSpecifier) {
      add((node.moduleSpecifier as StringLiteral).text, node.isTypeOnly);
    } else if (ts.isImportTypeNode(node) && ts.isLiteralTypeNode(node.argument)) {
      add((node.argument.literal as StringLiteral).text, true);
    } else if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      add((node.arguments[0] as StringLiteral).text, false);
    }
    ts.forEachChild(node, visit);
  };
  visit(tree);
  return { path, tree, imports };
}

/**
 * One line for each import that `allowed` refuses, so that a failure names file and import. Any file may import
 * base/; the purity test covers the parts of it that protocol/ and wire/ reach.
 */
function refused(inFile: RegExp, allowed: (one: Import, from: Source) => boolean): string[] {
  const passes = (one: Import, from: Source) =>
    (one.target.startsWith('src/base/') &&
      existsSync(one.target) &&
      (!one.target.endsWith('.node.ts') || from.path.endsWith('.node.ts'))) ||
    allowed(one, from);
  return [...house.values()]
    .filter(({ path }) => inFile.test(path))
    .flatMap((from) => from.imports.filter((one) => !passes(one, from)).map((one) => `${from.path} -> ${one.target}`));
}

/** All files that `roots` import, directly or not. It contains a root only if one of these files imports it. */
function reachedFrom(roots: string[]): Set<string> {
  const found = new Set<string>();
  const walk = (from: string) => {
    for (const { target, own } of house.get(from)?.imports ?? []) {
      if (!own || found.has(target)) continue;
      found.add(target);
      walk(target);
    }
  };
  roots.forEach(walk);
  return found;
}

const INTERFACES = /^src\/(codec\/codec|cipher\/cipher|compressor\/compressor)\.ts$/;
const IN_MODULE = /^src\/modules\/[^/]+\//;
const ADMIN = 'src/modules/admin/';
const V1 = /^src\/(v1\.ts|wire\/v1\/|protocol\/go\/)/;

/** The folders in the order of the architecture page. Each imports only earlier lines. `.` is for the entries in src/. */
const LAYERS = [
  ['base'],
  ['messages', 'codec', 'cipher', 'compressor', 'transport'],
  ['wire'],
  ['protocol', 'subscriptions'],
  ['streams'],
  ['client', 'cluster'],
  ['.'],
  ['gateway'],
  ['modules'],
  ['backend'],
  ['server', 'cloudflare', 'adapters', 'dashboard', 'testing'],
  ['cli'],
];

/** The imports against that order, by the start of both paths. */
const EXCEPTIONS: [from: string, to: string, why: string][] = [
  ['messages/request-error.ts', 'wire/env.ts', 'an error encodes its details'],
  ['wire/', 'protocol/input.ts', 'a type for the source of a packet'],
  ['cluster/metrics.ts', 'modules/metrics.ts', 'one table names all metrics'],
  ['cluster/serve-admin.ts', 'modules/admin/agent.ts', 'loaded on the first admin request'],
];

describe('the layers', () => {
  const folderOf = (path: string) => (dirname(path) === 'src' ? '.' : (path.split('/')[1] as string));
  const layerOf = (path: string) => LAYERS.findIndex((folders) => folders.includes(folderOf(path)));
  const against = [...house.values()].flatMap(({ path, imports }) =>
    imports
      .filter(({ own, target }) => own && folderOf(target) !== folderOf(path) && layerOf(target) >= layerOf(path))
      .map(({ target }) => ({ path, target })),
  );
  const excuses = ([from, to]: (typeof EXCEPTIONS)[number], { path, target }: (typeof against)[number]) =>
    path.startsWith(`src/${from}`) && target.startsWith(`src/${to}`);

  test('each folder imports only the layers before it', () => {
    expect(files.filter((path) => layerOf(path) < 0)).toEqual([]);
    expect(against.filter((one) => !EXCEPTIONS.some((exception) => excuses(exception, one)))).toEqual([]);
  });

  test('each exception to their order is still needed', () => {
    expect(EXCEPTIONS.filter((exception) => !against.some((one) => excuses(exception, one)))).toEqual([]);
  });

  test('the architecture page lists them in that order', () => {
    const [, section = ''] =
      /## The layers\n(.*?)\n## /s.exec(readFileSync('docs/internals/architecture.md', 'utf8')) ?? [];
    const listed = [...section.matchAll(/^\| \d+ \| (.*?) \|/gm)].map(([, cell = '']) =>
      [...cell.matchAll(/`(\w+)\/`/g)].map(([, folder]) => (folder === 'src' ? '.' : folder)),
    );
    expect(listed).toEqual(LAYERS);
  });
});

describe('further rules for imports', () => {
  test('only entries and their shared export list are directly in src/', () => {
    expect(files.filter((path) => dirname(path) === 'src' && !sources.includes(path))).toEqual(['src/public-api.ts']);
  });

  test('every import of ours leads to a file', () => {
    expect(refused(/./, ({ own, target }) => !own || existsSync(target))).toEqual([]);
  });

  test('protocol/ imports itself, base/, message types, and types of wire/', () => {
    const allowed = ({ target, typeOnly }: Import, from: Source) =>
      target.startsWith('src/protocol/') ||
      target === 'src/messages/message-types.ts' ||
      (typeOnly && target.startsWith('src/wire/')) ||
      // The numbers of v1 packet types.
      (from.path.startsWith('src/protocol/go/') && target === 'src/wire/v1/packet.ts');
    expect(refused(/^src\/protocol\//, allowed)).toEqual([]);
  });

  test('protocol/leaf/ and protocol/leaf-host/ do not import each other', () => {
    expect(refused(/^src\/protocol\/leaf\//, ({ target }) => !target.startsWith('src/protocol/leaf-host/'))).toEqual(
      [],
    );
    expect(refused(/^src\/protocol\/leaf-host\//, ({ target }) => !target.startsWith('src/protocol/leaf/'))).toEqual(
      [],
    );
  });

  test('wire/ imports itself, plug-in interfaces, base/, message types, and types of protocol/', () => {
    const allowed = ({ target, typeOnly }: Import) =>
      target.startsWith('src/wire/') ||
      INTERFACES.test(target) ||
      target === 'src/messages/message-types.ts' ||
      (typeOnly && target.startsWith('src/protocol/'));
    expect(refused(/^src\/wire\//, allowed)).toEqual([]);
  });

  test('client/ imports nothing from protocol/ or cluster/, also indirectly', () => {
    const reached = reachedFrom(files.filter((path) => path.startsWith('src/client/')));
    expect([...reached].filter((path) => /^src\/(protocol|cluster)\//.test(path))).toEqual([]);
  });

  test('a plug-in imports its own folder, base/ and one library', () => {
    const allowed = ({ target, own }: Import, from: Source) => !own || dirname(target) === dirname(from.path);
    expect(refused(/^src\/(codec|cipher|compressor)\//, allowed)).toEqual([]);
    for (const { path, imports } of house.values()) {
      if (!/^src\/(codec|cipher|compressor)\//.test(path)) continue;
      const libraries = imports.filter(({ own, target }) => !own && !target.startsWith('node:'));
      expect(new Set(libraries.map(({ target }) => target)).size, path).toBeLessThanOrEqual(1);
    }
  });

  test('transport/ imports transport/, base/ and its platform', () => {
    const allowed = ({ target }: Import) => /^(node:|(isomorphic-)?ws$|src\/transport\/)/.test(target);
    expect(refused(/^src\/transport\//, allowed)).toEqual([]);
  });

  test('isomorphic-ws and ws are named in one file each', () => {
    const named = (library: string) =>
      [...house.values()]
        .filter(({ imports }) => imports.some(({ target }) => target === library))
        .map(({ path }) => path);
    expect(named('isomorphic-ws')).toEqual(['src/transport/websocket/client.ts']);
    expect(named('ws')).toEqual(['src/transport/websocket/upgrader.node.ts']);
  });

  test('only its own entry imports a module of workerd', () => {
    expect(refused(/^src\/(?!cloudflare\/index\.ts)/, ({ target }) => !target.startsWith('cloudflare:'))).toEqual([]);
  });

  test('only *.node.ts and cli/ import node: modules or *.node.ts', () => {
    const allowed = ({ target, own }: Import) =>
      own ? !target.endsWith('.node.ts') : !target.startsWith('node:') && !BUILTIN.test(target);
    expect(refused(/^src\/(?!cli\/|.*\.node\.ts$)/, allowed)).toEqual([]);
  });

  test('only transport/, server/ and cli/ import the Node parts of transports', () => {
    const allowed = ({ target }: Import) => !/^src\/transport\/.*\.node\.ts$/.test(target);
    expect(refused(/^src\/(?!transport\/|server\/|cli\/)/, allowed)).toEqual([]);
  });

  test('only src/v1.ts joins the house and v1; the seam may name its types', () => {
    const seam = /^src\/(protocol\/(go-rules|input)|wire\/[^/]+)\.ts$/;
    const allowed = ({ target, typeOnly }: Import, from: Source) =>
      !V1.test(target) || (typeOnly && seam.test(from.path));
    expect(refused(/^src\/(?!v1\.ts$|wire\/v1\/|protocol\/go\/|cli\/)/, allowed)).toEqual([]);
  });

  test('modules and the CLI use the public API, the module host and helpers', () => {
    const allowed = ({ target, own }: Import, from: Source) =>
      !own ||
      target.startsWith(IN_MODULE.exec(from.path)?.[0] ?? 'src/cli/') ||
      importable.includes(target) ||
      target === 'src/cluster/module-host.ts' ||
      ['src/modules', 'src/messages'].includes(dirname(target)) ||
      // Channels share code with browsers, and encode their own frames.
      (from.path.startsWith('src/modules/channel/') &&
        /^src\/(subscriptions\/|wire\/client-packets\.ts|wire\/native\/(bytes|fields)\.ts)/.test(target)) ||
      // So do streams, and at a leaf they use the connection of channels.
      (from.path.startsWith('src/modules/streams/') &&
        /^src\/(streams\/|subscriptions\/calls|wire\/(client-packets|stream-reads)|codec\/decoded-size|modules\/channel\/leaf-provider)/.test(
          target,
        )) ||
      // The admin module reads a member's internals, and has its own frames.
      (from.path.startsWith(ADMIN) &&
        /^src\/(cluster\/|protocol\/|cipher\/cipher|transport\/transport|base\/(limits|logger))/.test(target)) ||
      (from.path.startsWith('src/cli/') && /^src\/(cli|dashboard|modules\/admin)\//.test(target)) ||
      // Elections and locks are built on the quorum.
      (/^src\/modules\/(election|lock)\//.test(from.path) && target.startsWith('src/modules/quorum/'));
    expect(refused(IN_MODULE, allowed)).toEqual([]);
    const shared = [
      'src/backend/operator.node.ts',
      'src/server/environment.node.ts',
      'src/server/members-path.ts',
      'src/server/process-at.node.ts',
      'src/cluster/loopback-names.node.ts',
      'src/transport/websocket/client.ts',
    ];
    expect(refused(/^src\/cli\//, (one, from) => allowed(one, from) || shared.includes(one.target))).toEqual([]);
  });

  test('only the admin module reaches past the module host', () => {
    const found: string[] = [];
    for (const { path, tree } of house.values()) {
      // `cluster.shell` is the only way to a member's internals.
      const visit = (node: Node): void => {
        const isAccess = ts.isPropertyAccessExpression(node) || ts.isBindingElement(node);
        const name = isAccess ? (ts.isBindingElement(node) && node.propertyName) || node.name : node;
        if ((isAccess || ts.isStringLiteral(node)) && (name as Identifier).text === 'shell') found.push(path);
        ts.forEachChild(node, visit);
      };
      if (/^src\/(modules|adapters)\//.test(path) && !path.startsWith(ADMIN)) visit(tree);
    }
    expect(found).toEqual([]);
  });

  test('adapters import their own folder and package entries', () => {
    const allowed = ({ target, own }: Import, from: Source) =>
      !own ||
      dirname(target) === dirname(from.path) ||
      importable.includes(target) ||
      // These entries only add a driver's import.
      (dirname(from.path) === 'src/adapters/backend' && dirname(target) === 'src/backend');
    expect(refused(/^src\/adapters\//, allowed)).toEqual([]);
  });

  test('only modules/ imports the module host', () => {
    expect(refused(/^src\/(?!modules\/)/, ({ target }) => target !== 'src/cluster/module-host.ts')).toEqual([]);
  });

  test('base/ imports no library, and the dashboard only the admin module', () => {
    expect(refused(/^src\/(base|subscriptions)\//, ({ own, target }) => own || target.startsWith('node:'))).toEqual([]);
    const allowed = ({ target }: Import) => !IN_MODULE.test(target) || target.startsWith(ADMIN);
    expect(refused(/^src\/dashboard\//, allowed)).toEqual([]);
    // A test cluster's gateways have channels and streams, as those of `startServer` do.
    const ofGateways = ['src/modules/channel/index.ts', 'src/modules/streams/index.ts'];
    expect(refused(/^src\/testing\//, (one) => allowed(one) || ofGateways.includes(one.target))).toEqual([]);
  });

  test('only the build reads the page of the dashboard', () => {
    const PAGE = /^src\/dashboard\/page\//;
    expect(refused(/./, ({ target }, from) => PAGE.test(from.path) || !PAGE.test(target))).toEqual([]);
    const allowed = ({ target }: Import) => PAGE.test(target) || /^(d3-|src\/dashboard\/view\.ts$)/.test(target);
    expect(refused(PAGE, allowed)).toEqual([]);
  });
});

describe('walls, for which an import of types counts as well', () => {
  test('no part of protocol/ knows the member that it belongs to', () => {
    expect(refused(/^src\/protocol\//, ({ target }) => target !== 'src/protocol/member.ts')).toEqual([]);
  });

  test('there are no circles', () => {
    const seen = new Map(files.map((path) => [path, reachedFrom([path])]));
    const circles = files
      .filter((path) => seen.get(path)?.has(path))
      .map((path) => [...(seen.get(path) ?? [])].filter((other) => seen.get(other)?.has(path)).sort());
    expect([...new Set(circles.map((circle) => circle.join(' ')))]).toEqual([]);
  });
});

/**
 * The calls that find members without `host.servers()` or `host.member()`, by file and in their order. `members` and
 * `member` are the cluster's, which hide a member for up to 3 s while its metadata is arriving.
 */
const MEMBER_CALLS: [file: string, calls: string, why: string][] = [
  ['adapters/react/index.ts', 'members', 'the application gets the list'],
  ['adapters/socket.io/bus.node.ts', 'member', 'it has no host, and lists the servers again when one appears'],
  ['backend/discovery.ts', 'members member members member', 'it has no host, and repeats its checks at each renewal'],
  ['modules/channel/census.ts', 'arrivingServers members', 'adds to the hubs of the mesh; decides on a warning'],
  ['modules/channel/shell.ts', 'members arrivingServers', 'the mesh follows events, and adds the rest when it leaves'],
  ['modules/election/go.ts', 'member members members', 'the application gets the leader; metadata selects candidates'],
  ['modules/group/group.ts', 'members member', 'the application gets the members'],
  ['modules/group/waiting-calls.ts', 'arrivingServers', 'a call waits until they appear'],
  ['modules/lock/voter.ts', 'member', 'a member that returns stays gone until it appears, which ends no held lock'],
  ['modules/quorum/automatic.ts', 'members member', 'a hidden server counts as silent, so roll calls wait'],
  ['modules/quorum/names.ts', 'member members members', 'a hidden voter counts as absent, as its messages wait too'],
  ['modules/quorum/other-lists.ts', 'members', 'a later round checks a server that has appeared'],
  ['modules/quorum/survey.ts', 'member', 'a hidden server counts as silent, so roll calls wait'],
  ['modules/quorum/voter.ts', 'member', 'caches the result of names.ts'],
  ['modules/ring/ring.ts', 'members member arrivingServers', 'the application gets the owners; a leaver adds the rest'],
  ['modules/ring/router.ts', 'arrivingServers', 'a call waits until they appear'],
  ['modules/store/download.ts', 'member members member', 'the replica compares only with members that have appeared'],
  ['modules/store/handover.ts', 'arrivingServers', 'they are new, and may still open the store'],
  ['modules/store/network.ts', 'member members', 'an exclusion and a first join wait for metadata; includes leaves'],
  ['modules/store/newcomers.ts', 'members', 'includes those that are gone; a hidden one only gets a second join'],
  ['modules/store/peers.ts', 'arrivingServers members', "adds to the replica's list; option members reads metadata"],
  ['modules/streams/router.ts', 'serverIds', 'the producer of a run may be dead'],
  ['server/jobs.ts', 'member members members members', 'reads metadata; a leader that sees nobody leads until it ends'],
  ['server/one-port.node.ts', 'members', 'decides on a warning, which is checked again'],
];

test('each other way to find members has a reason', () => {
  const found: Record<string, string> = {};
  for (const { path, tree } of house.values()) {
    const calls: string[] = [];
    const visit = (node: Node): void => {
      ts.forEachChild(node, visit);
      if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return;
      const { expression, name } = node.expression;
      // `options.members` is a store's filter.
      const isExempt = /(host|options)$/i.test(expression.getText(tree));
      if (/^(arrivingServers|serverIds)$/.test(name.text) || (/^members?$/.test(name.text) && !isExempt))
        calls.push(name.text);
    };
    if (/^src\/(modules|backend|server|adapters)\//.test(path) && !path.startsWith(ADMIN)) visit(tree);
    if (calls.length > 0) found[relative('src', path)] = calls.join(' ');
  }
  expect(found, 'use host.servers() or host.member(), or add the reason to MEMBER_CALLS').toEqual(
    Object.fromEntries(MEMBER_CALLS.map(([file, calls]) => [file, calls])),
  );
});

const BUILTIN =
  /^(assert|buffer|child_process|crypto|dgram|dns|events|fs|http|http2|https|net|os|path|process|stream|timers|tls|url|util|worker_threads|zlib)(\/|$)/;

describe('the protocol is pure', () => {
  const FORBIDDEN = new Set(
    [
      'setTimeout setInterval setImmediate clearTimeout clearInterval queueMicrotask requestAnimationFrame',
      'Buffer process crypto performance console globalThis Promise fetch WebSocket',
    ].flatMap((line) => line.split(' ')),
  );

  test('no clock, no randomness, no platform, no promise in protocol/', () => {
    const used = reachedFrom(files.filter((path) => /^src\/(protocol|wire)\//.test(path)));
    // The protocol uses only the error class of this file, not its helper for async functions.
    used.delete('src/base/errors.ts');
    // Only wire/ uses it, for ciphers that are asynchronous.
    used.delete('src/base/now-or-later.ts');
    const found: string[] = [];
    for (const { path, tree } of house.values()) {
      if (!path.startsWith('src/protocol/') && !(path.startsWith('src/base/') && used.has(path))) continue;
      const report = (node: Node, what: string) =>
        found.push(`${path}:${tree.getLineAndCharacterOfPosition(node.getStart(tree)).line + 1} ${what}`);
      const visit = (node: Node): void => {
        if (ts.isIdentifier(node) && FORBIDDEN.has(node.text) && !isMemberName(node)) report(node, node.text);
        if (ts.isPropertyAccessExpression(node) && ['Date.now', 'Math.random'].includes(node.getText(tree))) {
          report(node, node.getText(tree));
        }
        if (ts.isNewExpression(node) && node.expression.getText(tree) === 'Date' && !node.arguments?.length) {
          report(node, 'new Date()');
        }
        if (node.kind === ts.SyntaxKind.AsyncKeyword || ts.isAwaitExpression(node)) report(node, 'async');
        ts.forEachChild(node, visit);
      };
      visit(tree);
    }
    expect(found).toEqual([]);
  });

  test('gateways, rooms, WebSockets, admin sessions and jobs use only their clock', () => {
    const TIME = /^(setTimeout|setInterval|performance|Date\.now|AbortSignal\.timeout|new Date\(\))$/;
    // The `*.node.ts` files of the WebSocket transport watch the sockets of real servers.
    const PLACES =
      /^src\/(gateway\/|cloudflare\/|modules\/admin\/|server\/jobs|transport\/(deadline|websocket\/(?!.*\.node\.ts)))/;
    const found: string[] = [];
    for (const { path, tree } of house.values()) {
      const visit = (node: Node): void => {
        const isUse = ts.isIdentifier(node)
          ? !isMemberName(node)
          : ts.isPropertyAccessExpression(node) || ts.isNewExpression(node);
        if (isUse && TIME.test(node.getText(tree))) found.push(`${path} ${node.getText(tree)}`);
        ts.forEachChild(node, visit);
      };
      if (PLACES.test(path)) visit(tree);
    }
    expect(found).toEqual([]);
  });

  /** A name after a dot or of a property is not the global of that name. */
  function isMemberName(node: Identifier): boolean {
    const { parent } = node;
    if (ts.isPropertyAccessExpression(parent)) return parent.name === node;
    return (
      (ts.isPropertyAssignment(parent) ||
        ts.isPropertySignature(parent) ||
        ts.isPropertyDeclaration(parent) ||
        ts.isMethodDeclaration(parent) ||
        ts.isMethodSignature(parent)) &&
      parent.name === node
    );
  }

  test('there is no mutable state at module level in src/', () => {
    // A `let`, or a collection that starts empty and can only be meant to be filled. A WeakMap is fine: what is kept
    // by instance belongs to the instance.
    const mutable = (declaration: VariableDeclaration, tree: SourceFile) =>
      !(declaration.parent.flags & ts.NodeFlags.Const) ||
      /^(new (Map|Set)(<.*>)?\(\)|\[\]|\{\})$/s.test(declaration.initializer?.getText(tree) ?? '');
    const found = [...house.values()].flatMap(({ path, tree }) =>
      tree.statements
        .filter((statement) => ts.isVariableStatement(statement))
        .flatMap(({ declarationList }) => declarationList.declarations)
        .filter((declaration) => mutable(declaration, tree))
        .map((declaration) => `${path}: ${declaration.getText(tree).slice(0, 60)}`),
    );
    expect(found).toEqual([]);
  });
});

describe('nothing is dead, hidden or undocumented', () => {
  test('each entry of package.json has its source', () => {
    expect(sources.filter((path) => !existsSync(path))).toEqual([]);
  });

  test('each source file is reached from an entry', () => {
    const entries = [...sources, 'src/dashboard/page/main.ts'];
    const reached = new Set([...entries, ...reachedFrom(entries)]);
    expect(files.filter((path) => !reached.has(path))).toEqual([]);
  });

  test('each export of an entry is documented', { timeout: 60_000 }, () => {
    const { config } = ts.readConfigFile('tsconfig.json', ts.sys.readFile);
    const { options } = ts.parseJsonConfigFileContent(config, ts.sys, '.');
    // Who exports what is told by our own files, without any library.
    const host = ts.createCompilerHost(options);
    host.getSourceFile = (path) => house.get(relative('.', path))?.tree;
    const program = ts.createProgram(
      importable.filter((path) => existsSync(path)),
      { ...options, noLib: true, types: [] },
      host,
    );
    const checker = program.getTypeChecker();
    const found: string[] = [];
    for (const path of importable) {
      const file = program.getSourceFile(path);
      const module = file && checker.getSymbolAtLocation(file);
      if (!module) continue;
      for (const exported of checker.getExportsOfModule(module)) {
        const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
        if (symbol.getDocumentationComment(checker).length === 0) found.push(`${path}: ${exported.name}`);
      }
    }
    expect(found).toEqual([]);
  });
});

describe('nothing is left lying about', () => {
  const everything = [
    ...ts.sys.readDirectory(
      '.',
      ['.ts', '.mts', '.mjs', '.js', '.json', '.md', '.html', '.go', '.mod', '.sh', '.s', '.yml', '.yaml'],
      [
        '**/node_modules',
        '**/dist',
        '**/dist.*',
        'docs/api',
        '.ci/out',
        'test/support/vectors/**/*.json',
        'package-lock.json',
      ],
    ),
    ...['.ci/run', '.gitignore', '.npmrc'].filter((path) => existsSync(path)),
  ].map((path) => normalize(path));

  /** The lines of all files that match, but for those of `except`. */
  function lines(pattern: RegExp, except = /^$/): string[] {
    return everything
      .filter((path) => !except.test(path) && path !== 'test/tidy.test.ts')
      .flatMap((path) =>
        readFileSync(path, 'utf8')
          .split('\n')
          .flatMap((line, i) => (pattern.test(line) ? [`${path}:${i + 1} ${line.trim().slice(0, 100)}`] : [])),
      );
  }

  test('no work is put off, no test left out or alone, no check silenced', () => {
    expect(lines(/\b(TODO|FIXME|XXX)\b/)).toEqual([]);
    expect(lines(/\b(it|test|describe|suite)\.(only|skip|todo)\b/, /^docs\//)).toEqual([]);
    expect(lines(/@ts-(ignore|nocheck)/)).toEqual([]);
    expect(lines(/@ts-expect-error/, /^test\/system\/types(-consumer)?\//)).toEqual([]);
  });

  test("no path of somebody's machine", () => {
    expect(lines(/(^|[\s'"`(=:,])\/(work|root|home|tmp|Users)(\/|['"`\s]|$)/)).toEqual([]);
    expect(lines(/\.\.\/shared\//, /^\.ci\/run$/)).toEqual([]);
  });

  test('no lock file names a registry', () => {
    const locks = ['package-lock.json', ...everything.filter((path) => path.endsWith('/package-lock.json'))];
    expect(locks.filter((path) => /"resolved": "https?:/.test(readFileSync(path, 'utf8')))).toEqual([]);
  });
});
