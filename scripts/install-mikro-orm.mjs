import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { retryDownload } from './retry-download.ts';

/** Installs test/compat/mikro-orm-<version>, unless the installation already matches its lock file. */
export function installMikroOrm(version) {
  const folder = folderOf(version);
  if (!isInstalled(folder)) {
    retryDownload(`MikroORM ${version}`, () =>
      execFileSync('npm', ['ci', '--no-audit', '--no-fund', '--loglevel=error'], {
        cwd: folder,
        stdio: 'inherit',
        // Without a prebuilt binary, optimizing SQLite takes minutes longer than it saves in the tests.
        env: { CFLAGS: '-O0', CXXFLAGS: '-O0', JOBS: 'max', ...process.env },
      }),
    );
  }
}

function folderOf(version) {
  return path.join(import.meta.dirname, `../test/compat/mikro-orm-${version}`);
}

function isInstalled(folder) {
  const installed = packages(folder, 'node_modules/.package-lock.json');
  const wanted = Object.entries(packages(folder, 'package-lock.json') ?? {});

  return (
    installed !== undefined &&
    wanted.every(([name, { version, optional }]) => !name || optional || installed[name]?.version === version)
  );
}

function packages(folder, lockFile) {
  const file = path.join(folder, lockFile);

  return fs.existsSync(file) ? JSON.parse(fs.readFileSync(file, 'utf8')).packages : undefined;
}
