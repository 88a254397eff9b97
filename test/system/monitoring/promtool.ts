/** Provides `promtool`. Debian's package is only unpacked, because installing it would start a Prometheus server. */
import { execSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** Puts `promtool` on the PATH, and downloads it into `folder` if it is missing. */
export function installPromtool(folder: string): void {
  process.env.PATH += delimiter + folder;
  if (spawnSync('promtool', ['--version']).status === 0) return;
  mkdirSync(folder, { recursive: true });
  const cwd = mkdtempSync(join(folder, 'download-'));
  // Newer distributions have it in a package of its own.
  const download = '(apt-get download promtool || apt-get download prometheus)';
  try {
    execSync(`(${download} || (apt-get update -qq && ${download})) && dpkg-deb -x *.deb .`, { cwd, stdio: 'pipe' });
    renameSync(join(cwd, 'usr/bin/promtool'), join(folder, 'promtool'));
  } catch (cause) {
    throw new Error('the monitoring tests need promtool: put it on the PATH, or run sudo apt-get update', { cause });
  } finally {
    rmSync(cwd, { recursive: true });
  }
}
