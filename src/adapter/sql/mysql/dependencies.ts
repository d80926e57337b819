import { slicesOf } from '../../../core/basics/slices.ts';
import type { Micros } from '../../../core/basics/clock.ts';
import type { ParentsState } from '../../../core/transitions/transition.ts';
import { isLockTimeout } from '../database-errors.ts';
import { parentsState, resolveCandidates, type Candidates, type DependenciesBy } from '../dependencies.ts';
import type { ResolvedRow, WritingSession } from '../dialect.ts';
import { jobKeyColumns, jobKeysOf, type RowKey } from '../job-row.ts';
import { Columns, Raw, sql, type Run, type Selected, type Statement } from '../statement.ts';
import { columnsOf } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKeyPrefix, isOneOfJobs, lockWithin } from './fragments.ts';

/** With many more keys in a statement, MySQL gives up on index ranges, and scans and locks the table. */
const maxKeys = 5000;

export const dependenciesBy: DependenciesBy = (t, by, { scopeHash, id }) => sql`
  from ${t.dependency} d ${t.syntax.useIndex(by === 'job_id' ? 'primary' : 'durable_job_dependency_resolve')}
  where d.scope_hash = ${new Raw(scopeHash)} and d.${new Raw(by)} = ${new Raw(id)}
`;

export function childrenOf(t: Tables, parents: readonly RowKey[]): Statement {
  return sql`
    select distinct scope_hash, job_id from ${t.dependency} force index (durable_job_dependency_resolve)
    where ${hasKeyPrefix(['scope_hash', 'parent_id'], 'job_id', parents)}
  `;
}

/**
 * See `SqlDialect.resolveJobs`. Descendants are cancelled one generation at a time, because the servers limit the depth
 * of a recursive query. Outside a transaction, a locked job is left to the lock's holder or to maintenance.
 */
export function resolveJobs(session: WritingSession, candidates: Candidates, now: Micros): Promise<ResolvedRow[]> {
  const { tables: t } = session;
  const lock = new Raw(session.isTransaction ? 'for update' : 'for update skip locked');

  return session.write(async run => {
    const resolved: ResolvedRow[][] = [];
    const pending = [candidates];
    for (const next of pending) {
      for (const verdicts of slicesOf(await run(verdictsOf(t, next, run.currentRead)), maxKeys)) {
        const withVerdict = (parents: string) => jobKeysOf(verdicts.filter(job => job.parents === parents));
        const cancelled = await moveTo('cancelled', run, t, { keys: withVerdict('dead'), lock, now });
        resolved.push(cancelled, await moveTo('queued', run, t, { keys: withVerdict('ready'), lock, now }));
        if (cancelled.length > 0) {
          pending.push({ of: 'children', keys: jobKeysOf(cancelled), limit: Number.MAX_SAFE_INTEGER });
        }
      }
    }

    return resolved.flat();
  });
}

/** The candidates that need not wait any longer. A job without dependencies waits for its `dedupe` key instead. */
function verdictsOf(t: Tables, candidates: Candidates, currentRead: Raw | undefined) {
  const key = columnsOf('job', ['scope_hash', 'id'], 'j');

  return sql<Selected<typeof key> & { parents: ParentsState }>`
    with candidates(scope_hash, id) as (${resolveCandidates(t, candidates, childrenOf)})
    select ${key}, ${parentsState(t, dependenciesBy, currentRead)} as parents
    from candidates c straight_join ${t.job} j ${byPrimaryKey} on j.scope_hash = c.scope_hash and j.id = c.id
    where j.state = 'awaiting'
      and (select 1 ${dependenciesBy(t, 'job_id', { scopeHash: 'j.scope_hash', id: 'j.id' })} limit 1) = 1
    having parents <> 'waiting' limit ${candidates.limit}
  `;
}

const resolvedColumns = new Columns<Pick<ResolvedRow, 'state'>>('as state').and(
  columnsOf('job', ['scope', 'name', 'version', 'queue', 'priority', 'dedupe_hash', 'limit_key']),
);

async function moveTo(
  state: 'queued' | 'cancelled',
  run: Run,
  t: Tables,
  { keys, lock, now }: { readonly keys: readonly RowKey[]; readonly lock: Raw; readonly now: Micros },
): Promise<ResolvedRow[]> {
  const read = sql`
    select ${jobKeyColumns}, ${state} ${resolvedColumns}
    from ${t.job} j ${byPrimaryKey} where ${isOneOfJobs(keys)} and j.state = 'awaiting' ${lock}
  `;
  const jobs = keys.length === 0 ? [] : await run(read);
  const outcome =
    state === 'queued'
      ? sql`failure_reason = null, finished_at = null`
      : sql`failure_reason = 'cancelled_by_parent', finished_at = ${now}, unique_hash = null`;

  if (jobs.length > 0) {
    await run(sql`
      update ${t.job} j ${byPrimaryKey}
      set state = ${state}, ${outcome}, retry_until = retry_until + greatest(${now} - next_run_at, 0),
        next_run_at = greatest(next_run_at, ${now}), revision = revision + 1
      where ${isOneOfJobs(jobKeysOf(jobs))}
    `);
  }

  return jobs;
}

/** See `SqlDialect.touchParents`. As on PostgreSQL, it gives up on a lock after 2 s. */
export async function touchParents({ write, tables: t }: WritingSession, children: readonly RowKey[]): Promise<void> {
  const touch = async (run: Run) => {
    const running = await run(sql`
      select distinct ${columnsOf('job', ['scope_hash', 'id'], 'j')} from ${t.dependency} d ${byPrimaryKey}
      straight_join ${t.job} j ${byPrimaryKey} on j.scope_hash = d.scope_hash and j.id = d.parent_id
      where ${hasKeyPrefix(['d.scope_hash', 'd.job_id'], 'd.parent_id', children)} and j.state = 'running'
    `);
    if (running.length === 0) {
      return [];
    }

    const isRunning = sql`${isOneOfJobs(jobKeysOf(running))} and j.state = 'running'`;
    await lockWithin(run, 2000, sql`select j.id from ${t.job} j ${byPrimaryKey} where ${isRunning} for update`);

    return run(sql`update ${t.job} j ${byPrimaryKey} set revision = revision + 1 where ${isRunning}`);
  };

  await write(touch).catch((error: unknown) => {
    if (!isLockTimeout(error)) throw error;
  });
}
