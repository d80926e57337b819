import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';

const cache = path.join(import.meta.dirname, '../node_modules/.cache');

/** Calls `install` under the lock `name`, because test files install side by side. SQLite's lock is portable, and ends with a killed process. */
export function withInstallLock(name: string, install: () => void): void {
  const Database = createRequire(import.meta.url)('better-sqlite3') as new (
    file: string,
    options: { timeout: number },
  ) => { exec(sql: string): void; close(): void };

  fs.mkdirSync(cache, { recursive: true });
  const lock = new Database(path.join(cache, `${name}.lock`), { timeout: 3_600_000 });
  try {
    lock.exec('begin immediate');
    install();
  } finally {
    lock.close();
  }
}
