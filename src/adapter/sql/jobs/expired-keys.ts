import type { Micros } from '../../../core/basics/time.ts';
import type { FinishedState } from '../../../core/job/states.ts';
import type { JobKeyRow } from '../dialect.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

export interface ExpiredRow extends JobKeyRow {
  readonly finished_at: unknown;
}

export interface ExpiredPage {
  readonly state: FinishedState;
  readonly before: Micros;
  readonly limit: number;
}

/**
 * A keyset page of the keys of jobs that finished in `state` before `before`, oldest first. Reads the index
 * `durable_job_finished`.
 */
export function expiredKeys(
  t: Tables,
  { state, before, limit }: ExpiredPage,
  after: ExpiredRow | undefined,
): Statement {
  const follows = (row: ExpiredRow) => {
    const at = Number(row.finished_at);
    return sql`and finished_at >= ${at} and (finished_at > ${at} or (scope_hash, id) > (${row.scope_hash}, ${row.id}))`;
  };

  return sql`
    select scope_hash, id, finished_at
    from ${t.job} ${t.syntax.useIndex('durable_job_finished')}
    where state = ${state} and finished_at is not null and finished_at < ${before} ${after ? follows(after) : sql``}
    order by finished_at, scope_hash, id
    limit ${limit}
  `;
}
