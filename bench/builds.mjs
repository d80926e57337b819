import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';

const root = path.join(import.meta.dirname, '..');

/** Imports the working tree's build, or that of an earlier commit, so that one run can compare the two. */
export async function importBuild(entries, commit) {
  const folder = commit === undefined ? path.join(import.meta.dirname, 'dist') : buildOf(commit);
  const modules = await Promise.all(entries.map(entry => import(pathToFileURL(path.join(folder, `${entry}.mjs`)))));

  return Object.assign({}, ...modules);
}

/** The build is kept below node_modules, where the project's packages resolve and no tool looks for source files. */
export function buildOf(commit) {
  const git = (...args) => execFileSync('git', args, { cwd: root, maxBuffer: 2 ** 28 });
  const sha = String(git('rev-parse', '--verify', '--end-of-options', `${commit}^{commit}`)).trim();
  const build = path.join(root, 'node_modules/.cache/builds', sha);
  if (fs.existsSync(path.join(build, 'index.mjs'))) return build;

  const checkout = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-build-'));
  try {
    const paths = ['src', 'migrations', 'scripts', 'package.json', 'tsconfig.json', 'tsdown.config.ts'];
    const input = git('archive', sha, ...paths);
    execFileSync('tar', ['-x', '-C', checkout], { input });
    fs.symlinkSync(path.join(root, 'node_modules'), path.join(checkout, 'node_modules'));
    const args = ['--log-level', 'error', '--no-dts', '--format', 'esm', '--out-dir', build];
    execFileSync(path.join(root, 'node_modules/.bin/tsdown'), args, { cwd: checkout, stdio: 'inherit' });
  } finally {
    fs.rmSync(checkout, { recursive: true });
  }
  return build;
}
