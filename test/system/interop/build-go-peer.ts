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
import { buildGoPeerWith, GO_PEER, goBuild, missingForGo } from '../../../tools/go.mjs';

declare module 'vitest' {
  interface ProvidedContext {
    /** Path of the built Go peer; empty if the Go library is unavailable. */
    goPeer: string;
    /** Path of the Go peer built with the older version of the library; empty if that is unavailable. */
    olderGoPeer: string;
    /** Path of the bundled stand-in for a Go peer; empty when there is a real one of each version. */
    goStandIn: string;
    /** Path of the bundled leaf. */
    leafMember: string;
  }
}

/** The last version whose election has no votes. */
const OLDER = 'v0.31.1';
const PROGRAM = process.platform === 'win32' ? 'go-peer.exe' : 'go-peer';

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
  const binary = join(directory, PROGRAM);
  try {
    if (missing === undefined) goBuild(binary, ['.']);
    project.provide('goPeer', missing === undefined ? binary : '');
    const older = missing === undefined ? olderGoPeer(directory) : '';
    project.provide('olderGoPeer', older);
    project.provide('goStandIn', older ? '' : await bundled(directory, new URL('./stand-in/main.ts', import.meta.url)));
    project.provide('leafMember', await bundled(directory, new URL('./leaf-member.ts', import.meta.url)));
  } catch (error) {
    remove();
    throw error;
  }
  return remove;
}

/** Builds the Go peer with the older version. @returns its path, or '' after printing why Go cannot fetch that version. */
function olderGoPeer(directory: string): string {
  const binary = join(directory, `older-${PROGRAM}`);
  const missing = buildGoPeerWith(binary, OLDER, join(directory, 'older-source'));
  if (missing === undefined) return binary;
  console.warn(`skipped: tests with the Go library ${OLDER}: ${missing}; a stand-in of ours plays its part`);
  return '';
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
