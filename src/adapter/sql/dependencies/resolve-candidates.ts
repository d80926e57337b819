import type { Tables } from '../tables.ts';
import type { RowKey } from '../job-row.ts';
import { isBatch } from './is-batch.ts';
import { sql, type Statement } from '../statement.ts';

/**
 * The jobs that `resolveJobs` examines: those in `keys`, their children, or all awaiting jobs. It queues or cancels at
 * most `limit` of them.
 */
export type Candidates = { readonly limit: number } & (
  | { readonly of: 'keys' | 'children'; readonly keys: readonly RowKey[] }
  | { readonly of: 'all'; readonly keys?: undefined }
);

/**
 * Selects the keys of the jobs to resolve, that is, to queue or cancel according to their parents' states. Uses the
 * indexes `durable_job_dependency_resolve` and `durable_job_awaiting`.
 */
export function resolveCandidates(
  t: Tables,
  { of, keys }: Candidates,
  childrenOf: (tables: Tables, parents: readonly RowKey[]) => Statement,
): Statement {
  switch (of) {
    case 'keys':
      return t.syntax.rows(keys);
    case 'children':
      // As a candidate, a batch would have all its members read.
      return sql`select * from (${childrenOf(t, keys)}) c where not ${isBatch('c.job_id')}`;
    case 'all':
      return sql`select j.scope_hash, j.id from ${t.job} j where j.state = 'awaiting'`;
  }
}
