/** The store's state machine of the release. No package entry exports it, so it is bundled from the git history. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import type { Replica } from '../../../src/modules/store/replica.js';
import { COMMIT } from './versions.js';

export function releasedReplica(): typeof Replica {
  const scratch = mkdtempSync(join(tmpdir(), 'isogossip-'));
  try {
    execFileSync('git', ['archive', `--output=${join(scratch, 'src.tar')}`, COMMIT, 'src', 'package.json']);
    execFileSync('tar', ['-xf', 'src.tar'], { cwd: scratch });
    const { outputFiles } = buildSync({
      entryPoints: [join(scratch, 'src/modules/store/replica.ts')],
      nodePaths: [join(process.cwd(), 'node_modules')],
      bundle: true,
      write: false,
      globalName: 'released',
    });
    return new Function(`${outputFiles[0]?.text} return released.Replica;`)();
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}
