import type { SubjectFilter } from '../../core/contracts/store.ts';
import { readLatest } from '../sql/read-latest.ts';
import { readIdsOfSubject } from '../sql/search/queries.ts';
import { sql } from '../sql/statement.ts';
import type { StoreDeps } from './store-deps.ts';

/** Implements `Store.idsOfSubject`. */
export async function idsOfSubject(
  { session, dialect }: Pick<StoreDeps, 'session' | 'dialect'>,
  filter: SubjectFilter,
  limit: number,
): Promise<string[]> {
  const { read, write, tables } = session;
  // Takes SQLite's write lock. A transaction that has only read can't write once another process has committed.
  if (dialect.hasOneWriter && session.isTransaction) {
    await write(sql`delete from ${tables.job} where 1 = 0`);
  }

  const rows = await read(readLatest(lock => readIdsOfSubject(tables, filter, dialect, limit, lock)));
  return [...new Set(rows.map(({ id }) => id))];
}
