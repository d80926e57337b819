import { slicesOf } from '../../../core/basics/slices.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { SqlDialect } from '../../sql/dialect.ts';
import { sql, type Run } from '../../sql/statement.ts';
import type { Tables } from '../../sql/tables.ts';

const keysPerStatement = 500;

/** Reads the creation time of the newest job that holds each of these ordered keys, before more are inserted. */
export async function newestOfKeys(
  { dialect, tables, run }: { readonly dialect: SqlDialect; readonly tables: Tables; readonly run: Run },
  keys: readonly string[],
): Promise<Map<string, Micros>> {
  if (dialect.hasOneWriter) {
    // Take the write lock: a transaction that reads first can't write once another process has written.
    await run(sql`delete from ${tables.job} where 1 = 0`);
  }

  const newest = new Map<string, Micros>();
  for (const slice of slicesOf(keys, keysPerStatement)) {
    for (const { limit_key: key, created_at: createdAt } of await run(dialect.keys.newestOfLimitKeys(tables, slice))) {
      if (createdAt !== null) newest.set(key as string, Math.max(Number(createdAt), newest.get(key as string) ?? 0));
    }
  }
  return newest;
}
