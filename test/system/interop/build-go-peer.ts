/**
 * Builds the Go peer once before the live suites run, in a temporary directory. If Go cannot fetch the library, this prints the reason and
 * builds our stand-in for a Go peer instead. Suites that need the real library are then skipped, in CI too.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build as bundle } from 'esbuild';
import type { TestProject } from 'vitest/node';
import { errorMessage } from '../../../src/base/errors.js';
import { buildGoPeerWith, GO_PEER, goBuild, missingForGo } from '../../../tools/go.mjs';
import type { GoVersion } from '../../../tools/go-like/frame.js';

declare module 'vitest' {
  interface ProvidedContext {
    /** Path of the built Go peer; empty if the Go library is unavailable. */
    goPeer: string;
    /** Paths of the Go peers built with newer versions of the library, where those are available. */
    newerGoPeers: Partial<Record<GoVersion, string>>;
    /** Path of the bundled stand-in for a Go peer; empty when there is a real one of each version. */
    goStandIn: string;
    /** Path of the bundled leaf. */
    leafMember: string;
  }
}

/** The versions to test in addition to that of go.mod. Each represents all versions up to the next. */
const NEWER = { '0.21': 'v0.21.0', '0.31': 'v0.31.1' } as const satisfies Partial<Record<GoVersion, string>>;

const root = fileURLToPath(new URL('../../../', import.meta.url));

/** Builds, provides `goPeer`, and returns the teardown. Called by vitest (`globalSetup`). */
export default async function setup(project: TestProject): Promise<(() => void) | undefined> {
  const missing = missingForGo(GO_PEER);
  if (missing !== undefined) {
    console.warn(`skipped: tests with the Go library: ${missing}`);
    console.warn(
      'skipped: Go peers: a stand-in of ours plays their part in the suites of joins, messages, metadata and failures',
    );
  }
  if (process.env.ISO_KIND !== 'go' && !existsSync(join(root, 'dist/cli/main.js'))) {
    throw new Error('dist/cli/main.js is missing: run `npm run build` before the live Go suites.');
  }

  const directory = mkdtempSync(join(tmpdir(), 'isogossip-go-peer-'));
  const remove = () => rmSync(directory, { recursive: true, force: true });
  const binary = join(directory, process.platform === 'win32' ? 'go-peer.exe' : 'go-peer');
  try {
    if (missing === undefined) goBuild(binary, ['.']);
    project.provide('goPeer', missing === undefined ? binary : '');
    const newer = missing === undefined ? newerGoPeers(directory) : {};
    project.provide('newerGoPeers', newer);
    const isComplete = Object.keys(newer).length === Object.keys(NEWER).length;
    project.provide(
      'goStandIn',
      isComplete ? '' : await bundled(directory, new URL('./stand-in/main.ts', import.meta.url)),
    );
    project.provide('leafMember', await bundled(directory, new URL('./leaf-member.ts', import.meta.url)));
  } catch (error) {
    remove();
    throw error;
  }
  return remove;
}

/** Builds the Go peer with each newer version that Go can fetch, and prints why the others are missing. */
function newerGoPeers(directory: string): Partial<Record<GoVersion, string>> {
  const built: Partial<Record<GoVersion, string>> = {};
  for (const [version, tag] of Object.entries(NEWER) as [GoVersion, string][]) {
    const binary = join(directory, `go-peer-${version}`);
    let missing: string | undefined;
    try {
      missing = buildGoPeerWith(binary, tag, join(directory, `source-${version}`));
    } catch (error) {
      // The Go peer is written for the version in its go.mod, and may not compile with a newer one. The other suites still run.
      missing = errorMessage(error).split('\n').slice(0, 3).join(' ');
    }
    if (missing === undefined) built[version] = binary;
    else console.warn(`skipped: tests with the Go library ${tag}: ${missing}; a stand-in of ours plays its part`);
  }
  return built;
}

/** Bundles a program into one file of a directory. @returns its path. */
async function bundled(directory: string, program: URL): Promise<string> {
  const outfile = join(directory, `${randomUUID()}.mjs`);
  await bundle({
    entryPoints: [fileURLToPath(program)],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    // `ws` still requires Node's own modules.
    banner: { js: "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);" },
  });
  return outfile;
}
