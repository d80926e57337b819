import { afterAll, afterEach } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { connect, type Connected } from '../../../src/cli/orm/connect.ts';
import { mikroOrmMajor } from '../../support/orm.ts';

export const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-configuration-'));
const connections: Connected[] = [];

afterEach(async () => {
  await Promise.all(connections.splice(0).map(({ close }) => close()));
});
afterAll(() => fs.rmSync(folder, { recursive: true }));

/** Connects as a read-only command does in a folder without `@mikro-orm/cli`, whose configuration file exports `options`. */
export async function connectWith(
  options: object,
  variables: Readonly<Record<string, string>> = {},
): Promise<Connected> {
  const config = path.join(folder, `${randomUUID()}.cjs`);
  fs.writeFileSync(config, 'module.exports = () => globalThis.ormOptions;');
  Object.assign(globalThis, { ormOptions: options });
  const before = { ...process.env };
  Object.assign(process.env, variables);

  try {
    const logger = { info: () => {}, warn: () => {}, error: () => {} };
    const connected = await connect({ config, isReadOnly: true, logger }, folder);
    connections.push(connected);
    return connected;
  } finally {
    Object.keys(variables).forEach(name => delete process.env[name]);
    Object.assign(process.env, before);
  }
}

/** MikroORM 6 passes the client's options under `connection`. */
export const ofClient = (options: unknown) => ({
  driverOptions: mikroOrmMajor === 6 ? { connection: options } : options,
});
