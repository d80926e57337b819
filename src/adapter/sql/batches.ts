import type { Micros } from '../../core/basics/clock.ts';
import type { Member } from '../../core/contracts/step-store.ts';
import type { JobState } from '../../core/job/states.ts';
import { endedMemberStates } from '../../core/job/steps.ts';
import { isBatch, stateOfParent, type DependenciesBy } from './dependencies.ts';
import { list, sql, type Command, type Statement } from './statement.ts';
import { columnsOf, type Flag, type Numeric } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** The scope hash and the id of a batch, as SQL expressions. */
export interface BatchKey {
  readonly scopeHash: Statement;
  readonly id: Statement;
}

/** Returns a row for each job that wasn't a member yet. */
export function insertMembers(t: Tables, scopeHash: string, batchId: string, ids: readonly string[]): Command {
  return t.syntax.insertNew({
    table: t.dependency,
    columns: ['scope_hash', 'job_id', 'parent_id'],
    rows: ids.map(id => [scopeHash, batchId, id]),
    returning: ['parent_id'],
  });
}

/** Counts the members by state. A deleted job that is still a member hadn't succeeded, and counts as cancelled. */
export function countMembers(t: Tables, batch: BatchKey) {
  return sql<{ state: JobState; count: Numeric }>`
    select state, count(*) as count
    from (
      select ${stateOfParent(t, 'cancelled')} as state
      from ${t.dependency} d ${t.syntax.useIndex('primary')}
      where ${isInBatch(t, batch)}
      order by d.job_id
    ) members
    group by state
  `;
}

/**
 * The probe: selects the pending member with the highest id. Generated ids ascend, so that one usually ends last, and
 * is the first row that is read.
 *
 * @param from the highest id to read
 */
export function pendingMember(t: Tables, batch: BatchKey, from?: Statement): Statement {
  return sql`
    select d.parent_id
    from ${t.dependency} d ${t.syntax.useIndex('primary')}
    where ${isInBatch(t, batch, from)} and ${stateOfParent(t, 'cancelled')} not in (${list(endedMemberStates)})
    order by d.job_id desc, d.parent_id desc
    limit 1
  `;
}

/**
 * The distinct `batch_id`s among `children` (see `SqlDialect.childrenOf`), and one null if there are jobs among them.
 */
export function batchesAmong(children: Statement) {
  return sql<{
    batch_id: string | null;
  }>`select distinct case when ${isBatch('c.job_id')} then c.job_id end as batch_id from (${children}) c`;
}

/**
 * A range of the primary key, to be read in its order. With an equality, the table's other index would provide the
 * order too, and without statistics PostgreSQL may read the whole scope through it.
 */
function isInBatch(t: Tables, { scopeHash, id }: BatchKey, from?: Statement): Statement {
  const isBelowEnd =
    from === undefined ? sql`d.job_id <= ${id}` : t.syntax.compare(['d.job_id', 'd.parent_id'], '<=', [id, from]);
  return sql`d.scope_hash = ${scopeHash} and d.job_id >= ${id} and ${isBelowEnd}`;
}

/**
 * The value of `expression` for the job `o` that owns the step `s`; null if that job was deleted. The creation time is
 * not in the `where` clause, where it would offer the planner another index.
 */
function ofOwner(t: Tables, expression: Statement): Statement {
  return sql`(
    select case when o.created_at = s.job_created_at then ${expression} end
    from ${t.job} o where o.scope_hash = s.scope_hash and o.id = s.job_id
  )`;
}

/**
 * Whether a job of the enclosing query is a member of a batch whose owner `o` meets a condition. Subqueries, because
 * without statistics a join may read all batches for each job.
 */
export function hasOwner(
  t: Tables,
  dependenciesBy: DependenciesBy,
  member: Parameters<DependenciesBy>[2],
  condition: Statement,
): Statement {
  const ofBatch = t.syntax.seekAny(
    's.state',
    [`'open'`, `'done'`],
    hasState => sql`(
      select ${ofOwner(t, condition)} from ${t.step} s ${t.syntax.useIndex('durable_job_step_batch')}
      where ${hasState} and s.batch_id = d.job_id limit 1
    )`,
  );

  return sql`(
    select 1 ${dependenciesBy(t, 'parent_id', member)}
      and ${isBatch('d.job_id')} and ${ofBatch}
    limit 1
  ) is not null`;
}

/** Selects an `owner_id` for each batch among `children` (see `SqlDialect.childrenOf`); null unless it is open. */
export function ownersOfBatches(t: Tables, children: Statement) {
  return sql<{ owner_id: string | null }>`
    select (
      select ${ofOwner(t, sql`o.id`)} from ${t.step} s ${t.syntax.useIndex('durable_job_step_batch')}
      where s.state = 'open' and s.batch_id = c.job_id limit 1
    ) as owner_id
    from (${children}) c where ${isBatch('c.job_id')}
  `;
}

export function stateAndLimitKey(t: Tables, scopeHash: string, id: string) {
  return sql`select ${columnsOf('job', ['state', 'limit_key'])} from ${t.job} where scope_hash = ${scopeHash} and id = ${id}`;
}

/** Selects a row if any job has a batch. */
export function anyBatch(t: Tables): Statement {
  return sql`
    select batch_id from ${t.step} ${t.syntax.useIndex('durable_job_step_batch')}
    where batch_id is not null ${t.syntax.indexPrefix(`state in ('open', 'done')`)} order by state, batch_id limit 1
  `;
}

export interface ProbedBatch {
  readonly batch_id: string;
  readonly total: Numeric;
  readonly job_id: string;
  /** The owner's scope; null if it doesn't wait for the batch, which then isn't probed. */
  readonly scope: string | null;
  /** The member at which the last probe stopped. */
  readonly position: string | null;
  readonly pending: string | null;
}

export type OpenBatch = Omit<ProbedBatch, 'pending'> & { readonly scope_hash: string };

/**
 * These batches, to be probed if their owner is suspended or about to be. An owner that is due needs no wake-up, because
 * it probes the batch itself after it has set its next due time.
 */
export function batchesWithIds(t: Tables, batchIds: readonly string[], now: Micros): Statement<OpenBatch> {
  return openBatches(t, sql`s.batch_id in (${list(batchIds)})`, batchIds.length, sql`o.next_run_at > ${now}`);
}

/**
 * A page of all open batches. It leaves out owners with another due time than the wait's deadline, or every
 * sweep would cut short the backoff of an owner that fails before it gets to its wait.
 */
export function batchesAfter(t: Tables, after: string, limit: number, now: Micros): Statement<OpenBatch> {
  return openBatches(t, sql`s.batch_id > ${after}`, limit, sql`o.next_run_at > ${now} and o.next_run_at = s.deadline`);
}

export function isOpenBatch(batchId: string): Statement {
  return sql`state = 'open' and batch_id = ${batchId}`;
}

/** See `StepStatements.probe`. */
export function withPendingMembers(t: Tables, batches: Statement) {
  const batch = { scopeHash: sql`b.scope_hash`, id: sql`b.batch_id` };
  // SQLite seeks by the second value of a row only if that is an expression, and not a column.
  const position = sql`b.position || ''`;

  return sql<ProbedBatch>`
    select b.batch_id, b.total, b.job_id, b.scope, b.position,
           case when b.scope is null then null
                when b.position is null then (${pendingMember(t, batch)})
                else (${pendingMember(t, batch, position)}) end as pending
    from (${batches}) b
    order by b.batch_id
  `;
}

function openBatches(t: Tables, isAsked: Statement, limit: number, isSuspended: Statement) {
  const isWaiting = sql`s.deadline is not null and o.state in ('queued', 'running') and ${isSuspended}`;

  return sql<OpenBatch>`
    select s.scope_hash, s.job_id, s.batch_id, s.total, s.value as position,
           ${ofOwner(t, sql`case when ${isWaiting} then o.scope end`)} as scope
    from ${t.step} s ${t.syntax.useIndex('durable_job_step_batch')}
    where s.state = 'open' and s.batch_id is not null and ${isAsked}
    order by s.batch_id
    limit ${t.syntax.limit(limit)}
  `;
}

/** Selects the `job_id` of the given jobs that have a batch. With `in` and stale statistics, PostgreSQL reads the whole scope. */
export function ownersAmong(t: Tables, scopeHash: string, ids: readonly string[]) {
  return sql<{ job_id: string }>`
    with asked(job_id) as (${t.syntax.rows(ids.map(id => [id]))})
    select asked.job_id from asked
    where (
      select 1 from ${t.step} s ${t.syntax.useIndex('primary')}
      where s.scope_hash = ${scopeHash} and s.job_id = asked.job_id and s.kind = 'batch'
      limit 1
    ) = 1
  `;
}

/** `created_at` is null for a deleted job. */
export type MemberRow = Member & { is_wanted: Flag; created_at: Numeric | null; first_batch_id: string };

/** A page of a batch's members, by id. `is_wanted`: one of its owners is active, and has no cancel request. */
export function pageOfMembers(
  t: Tables,
  dependenciesBy: DependenciesBy,
  batch: BatchKey,
  after: string,
  limit: number,
) {
  const member = { scopeHash: 'm.scope_hash', id: 'm.parent_id' };

  return sql<MemberRow>`
    select m.parent_id as id,
           coalesce((
             select case when j.state = 'succeeded' then null
                         when j.cancel_requested_at is null then 'uncancelled'
                         when j.state = 'running' then 'stopping' end
             from ${t.job} j where j.scope_hash = m.scope_hash and j.id = m.parent_id
           ), 'ended') as status,
           (select j.created_at from ${t.job} j where j.scope_hash = m.scope_hash and j.id = m.parent_id) as created_at,
           (
             select min(case when ${isBatch('d.job_id')} then d.job_id end) ${dependenciesBy(t, 'parent_id', member)}
           ) as first_batch_id,
           ${hasOwner(t, dependenciesBy, member, sql`(o.finished_at is null and o.cancel_requested_at is null)`)} as is_wanted
    from (
      select d.scope_hash, d.parent_id
      from ${t.dependency} d ${t.syntax.useIndex('primary')}
      where ${isInBatch(t, batch)} and ${t.syntax.compare(['d.job_id', 'd.parent_id'], '>', [batch.id, after])}
      order by d.job_id, d.parent_id
      limit ${t.syntax.limit(limit)}
    ) m
    order by m.parent_id
  `;
}

/** The jobs that have a `cancellingMark`. It leaves out the marks of deleted jobs, which are pruned. */
export function markedOwners(t: Tables, limit: number) {
  return sql<{ scope: string; id: string }>`
    select ${ofOwner(t, sql`o.scope`)} as scope, s.job_id as id
    from ${t.step} s ${t.syntax.useIndex('durable_job_step_batch')}
    where s.state = 'sent' and s.batch_id is not null and ${ofOwner(t, sql`1`)} = 1
    order by s.batch_id
    limit ${t.syntax.limit(limit)}
  `;
}
