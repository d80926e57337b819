import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { withInstallLock } from './install-lock.ts';
import { retryDownload } from './retry-download.ts';

/** Installs conda-forge packages with micromamba, unless they are cached, and returns their `bin` folder. */
export function condaPrograms(name: string, ...specs: readonly string[]): string {
  const prefix = path.join(import.meta.dirname, '../node_modules/.cache', name);
  const isDone = path.join(prefix, 'is-complete');
  const bin = path.join(prefix, 'bin');
  if (fs.existsSync(isDone)) return bin;

  withInstallLock(name, () => {
    if (fs.existsSync(isDone)) return; // another process has installed them meanwhile

    const args = ['create', '--yes', '--quiet', '--prefix', prefix, '-c', 'conda-forge', ...specs];
    retryDownload(name, () => {
      fs.rmSync(prefix, { recursive: true, force: true }); // micromamba can refuse a half-written folder
      execFileSync('micromamba', args, { stdio: ['ignore', 'ignore', 'inherit'] });
    });
    fs.writeFileSync(isDone, '');
  });

  return bin;
}
