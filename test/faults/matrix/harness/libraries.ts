import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const root = fileURLToPath(new URL('../../../../', import.meta.url));
const entryFile = 'test/faults/matrix/worker/library.ts';
const peers = [
  '@mikro-orm/core',
  'amqplib',
  '@nats-io/jetstream',
  '@nats-io/transport-node',
  '@confluentinc/kafka-javascript',
];
const bundles = new Map<string | null, string>();

/** False in a shallow clone. @throws instead, if `REQUIRE_SERVERS` or `CI` is set */
export function hasCommit(commit: string): boolean {
  if (spawnSync('git', ['cat-file', '-e', commit], { cwd: root }).status === 0) return true;
  if (!process.env.REQUIRE_SERVERS && !process.env.CI) return false;

  throw new Error(`This clone lacks the commit ${commit}, so its tests can't run: \`git fetch --unshallow\``);
}

/**
 * The URL of the library as one file, which a worker loads five times as fast as the sources.
 *
 * @param commit null: the working tree
 */
export function libraryAt(commit: string | null): string {
  if (!bundles.has(commit)) bundles.set(commit, bundle(commit));

  return bundles.get(commit)!;
}

function bundle(commit: string | null): string {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-library-'));
  process.on('exit', () => fs.rmSync(folder, { recursive: true, force: true }));
  fs.symlinkSync(path.join(root, 'node_modules'), path.join(folder, 'node_modules'));
  if (commit !== null) {
    const archive = execFileSync('git', ['archive', commit, 'src', 'package.json'], { cwd: root, maxBuffer: 2 ** 28 });
    execFileSync('tar', ['-x', '-C', folder], { input: archive });
    fs.mkdirSync(path.dirname(path.join(folder, entryFile)), { recursive: true });
    fs.copyFileSync(path.join(root, entryFile), path.join(folder, entryFile));
  }

  const file = path.join(folder, 'library.mjs');
  const entry = path.join(commit === null ? root : folder, entryFile);
  const flags = ['--file', file, '--platform', 'node', ...peers.flatMap(peer => ['--external', peer])];
  execFileSync(process.execPath, ['node_modules/rolldown/bin/cli.mjs', entry, ...flags], { cwd: root, stdio: 'pipe' });

  return pathToFileURL(file).href;
}
