/** The TypeScript compiler. It uses `require`, because for an `import` Node first scans 9 MB for export names. */
import { createRequire } from 'node:module';
import type typescript from 'typescript';

export const ts = createRequire(import.meta.url)('typescript') as typeof typescript;
