// Shared functions of the check scripts.
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

export const root = path.join(import.meta.dirname, '..');

/** Runs a command and returns its stdout. If it fails, throws an error with its stdout and stderr. */
export function run(command, args, options = {}) {
  const { status, stdout, stderr, error } = spawnSync(command, args, {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: 1 << 28,
    ...options,
  });

  if (error) throw error;
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} failed (${status})\n${stdout}${stderr}`);

  return stdout;
}

/** Calls `use` with a temporary folder, and deletes the folder afterwards. */
export async function inTemporaryFolder(use) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-check-'));

  try {
    return await use(folder);
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * Builds and packs the package into `folder`, and describes the tarball.
 *
 * @param reusesBuild whether it packs `dist` as it is, unless a source file is newer
 */
export function pack(folder, { reusesBuild = false } = {}) {
  run('npm', ['run', '--silent', reusesBuild ? 'prepare' : 'build']);
  const [packed] = JSON.parse(run('npm', ['pack', '--json', '--ignore-scripts', '--pack-destination', folder]));

  return {
    tarball: path.join(folder, packed.filename),
    files: packed.files.map(file => file.path),
    unpackedSize: packed.unpackedSize,
  };
}

/** Prints a check's problems and summary, and sets the exit code. */
export function report(title, problems) {
  for (const problem of problems) console.error(problem);
  console.log(problems.length === 0 ? `${title}: ok` : `${title}: ${problems.length} problem(s)`);
  process.exitCode = problems.length === 0 ? 0 : 1;
}
