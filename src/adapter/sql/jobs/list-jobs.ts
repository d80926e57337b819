import type { Micros } from '../../../core/basics/time.ts';
import type { JobFilter } from '../../../core/contracts/queries/job-filter.ts';
import { memberSetOf } from '../search/member-set.ts';
import { matching } from '../search/matching.ts';
import type { SearchStatements } from '../search/search-statements.ts';
import { jobsOfSet } from '../search/small-sets.ts';
import type { Tables } from '../tables.ts';
import { sql, type Statement } from '../statement.ts';

export function countJobs(t: Tables, filter: JobFilter, search: SearchStatements): Statement {
  return sql`
    select queue, name, version, state, count(*) as count
    ${fromMatching(t, filter, search)}
    group by queue, name, version, state
    order by queue, name, version, state
  `;
}

export function countJobsByReason(t: Tables, filter: JobFilter, search: SearchStatements): Statement {
  return sql`
    select failure_reason, count(*) as count
    ${fromMatching(t, filter, search)} and failure_reason is not null
    group by failure_reason
    order by failure_reason
  `;
}

/** The members of a batch are read by key, instead of testing every job of the scope. */
function fromMatching(t: Tables, filter: JobFilter, search: SearchStatements): Statement {
  const members = memberSetOf(t, search, filter);

  return members === null
    ? sql`from ${t.job} where 1 = 1 ${matching(t, filter, search)}`
    : sql`
        from (${jobsOfSet(t, members.jobs, '*', Number.MAX_SAFE_INTEGER)}) as members
        where 1 = 1 ${matching(t, { ...filter, batchOf: undefined }, search)}
      `;
}

/** The number of due jobs and the earliest due time per queue. Jobs scheduled for later aren't backlog. */
export function dueByQueue(t: Tables, now: Micros): Statement {
  return sql`
    select queue, count(*) as due, min(next_run_at) as first_due_at
    from ${t.job}
    where state = 'queued' and next_run_at <= ${now}
    group by queue
  `;
}

/**
 * Lists executors with their numbers of running jobs. The jobs are counted in one pass: the index of running jobs
 * begins with the queue, so a count for each executor would scan all of it.
 */
export function readExecutors(t: Tables, onlyActive: boolean, skipsMetadata = false): Statement {
  return sql`
    with held as ${t.syntax.materialized} (
      select j.executor_id, count(*) as running from ${t.job} j where j.state = 'running' group by j.executor_id
    )
    select e.id, e.name, e.host, e.state, e.lease_until, e.started_at, coalesce(held.running, 0) as running,
      ${skipsMetadata ? sql`null` : sql`e.metadata`} as metadata
    from ${t.executor} e left join held on held.executor_id = e.id
    where ${!onlyActive} or e.state = 'active'
    order by e.started_at desc, e.id
  `;
}
