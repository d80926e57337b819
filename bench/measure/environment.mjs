import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { versionOf } from '../database/databases.mjs';

const root = path.join(import.meta.dirname, '../..');

export const { version } = read('package.json');

/** On what, and with which versions, a benchmark runs. */
export async function environmentOf(server) {
  const { dependencies } = read('bench/package.json');
  const { pg, ...peers } = dependencies;

  return {
    commit: spawnSync('git', ['rev-parse', '--short', 'HEAD'], { cwd: root, encoding: 'utf8' }).stdout?.trim(),
    version,
    machine: `${os.cpus().length} cores, ${os.cpus()[0].model}, ${Math.round(os.totalmem() / 2 ** 30)} GB`,
    versions: {
      Node: process.versions.node,
      PostgreSQL: await versionOf(server.url),
      MikroORM: read('node_modules/@mikro-orm/core/package.json').version,
      ...peers,
    },
  };
}

function read(file) {
  return JSON.parse(fs.readFileSync(path.join(root, file), 'utf8'));
}
