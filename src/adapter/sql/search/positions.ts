import type { JobOrder, SearchPosition } from '../../../core/contracts/queries/operator-queries.ts';
import { Raw, sql, type Statement } from '../statement.ts';

/** A limit higher than any real number of lanes (combinations of queue, name, version and priority). */
export const allLanes = 1_000_000;

/** Every sort order ends with the primary key, so that it is total. */
export const orders: Readonly<Record<JobOrder, Raw>> = {
  created: new Raw('created_at desc, scope_hash desc, id desc'),
  ended: new Raw('finished_at desc, scope_hash desc, id desc'),
  due: new Raw('next_run_at, created_at, scope_hash, id'),
};

/** The keyset pagination condition for the rows after a cursor; begins with `and`. */
export function afterCursor(order: JobOrder, after: SearchPosition | null): Statement {
  if (after === null) {
    return sql``;
  }
  const { at, createdAt, scopeHash, id } = after;

  switch (order) {
    case 'created':
      return sql`and (created_at, scope_hash, id) < (${at}, ${scopeHash}, ${id})`;
    case 'ended':
      return sql`and (finished_at, scope_hash, id) < (${at}, ${scopeHash}, ${id})`;
    case 'due':
      return sql`and (next_run_at, created_at, scope_hash, id) > (${at}, ${createdAt}, ${scopeHash}, ${id})`;
  }
}
