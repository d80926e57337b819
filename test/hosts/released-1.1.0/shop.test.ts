import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { after, test } from 'node:test';

const expected = fs.readFileSync(path.join(import.meta.dirname, 'shop/expected-output.txt'), 'utf8');
const data = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-shop-'));
after(() => fs.rmSync(data, { recursive: true }));

for (const [database, options] of Object.entries({
  SQLite: [],
  PostgreSQL: ['--postgres', process.env.DATABASE_URL!],
})) {
  test(`the shop writes what it wrote on ${database}`, () => {
    const args = ['--disable-warning=ExperimentalWarning', 'shop/main.ts', '--data', data, ...options];

    assert.equal(execFileSync(process.execPath, args, { encoding: 'utf8', timeout: 120_000 }), expected);
  });
}
