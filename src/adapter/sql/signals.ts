import type { Micros } from '../../core/basics/clock.ts';
import { cancelRows } from '../../core/job/cancel-job.ts';
import { firstRoundNames } from '../../core/job/signal-rounds.ts';
import { signalFlags, type Checkpoint, type StepKind, type StepState } from '../../core/job/steps.ts';
import type { SqlDialect } from './dialect.ts';
import type { RowKey } from './job-row.ts';
import { list, Raw, sql, type Command, type Selected, type Statement } from './statement.ts';
import { hasStepKey, isStepOf, stepKeyColumns, type StepKey } from './steps.ts';
import { unionAll } from './syntax.ts';
import { columnsOf, type Nullable, type Numeric, type TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

const recipientNames = ['name', 'version', 'state', 'failure_reason', 'cancel_requested_at', 'created_at'] as const;

export type RecipientRow = Selected<ReturnType<typeof readRecipientJob>> &
  Selected<ReturnType<typeof readStepUsage>> &
  Partial<Nullable<Selected<ReturnType<typeof readSignalStep>>>>;

/** Reads what `readRecipientJob`, `readStepUsage` and `readSignalStep` read, in one statement. */
export function readRecipient(t: Tables, dialect: SqlDialect, job: RowKey, name: string) {
  const [scopeHash, id] = job;

  return sql<RecipientRow>`
    select ${columnsOf('job', recipientNames, 'j')}, step.*, used.*
    from ${t.job} j
    cross join (${readStepUsage(t, dialect, isStepOf(t, job))}) used
    left join (${readSignalStep(t, isStepOf(t, job), name)}) step on 1 = 1
    where j.scope_hash = ${scopeHash} and j.id = ${id}
  `;
}

export function readRecipientJob(t: Tables, [scopeHash, id]: RowKey) {
  return sql`select ${columnsOf('job', recipientNames)} from ${t.job} where scope_hash = ${scopeHash} and id = ${id}`;
}

/** Reads a job's `StepUsage`. */
export function readStepUsage(t: Tables, { byteLength }: SqlDialect, isOfJob: Statement) {
  const bytes = byteLength(sql`s.value`);

  return sql<Record<'steps' | 'unread' | 'unread_bytes' | 'bytes', Numeric>>`
    select count(case when s.state <> 'sent' or s.deadline is not null then 1 end) as steps,
           count(case when s.state = 'sent' then 1 end) as unread,
           coalesce(sum(case when s.state = 'sent' then ${bytes} end), 0) as unread_bytes,
           coalesce(sum(${bytes}), 0) as bytes
    from ${t.step} s where ${isOfJob} and s.name not in (${list(Object.values(cancelRows))})
  `;
}

/** Reads a job's step with this name. `step_value` only tells whether there is a value. */
export function readSignalStep(t: Tables, isOfJob: Statement, name: string) {
  return sql<{ step_kind: StepKind; step_state: StepState; step_total: Numeric; step_value: '' | null }>`
    select s.kind as step_kind, s.state as step_state, s.total as step_total,
           case when s.value is not null then '' end as step_value
    from ${t.step} s where ${isOfJob} and s.name = ${name}
  `;
}

type RoundsRow = TableRow<'job', 'version'> &
  Nullable<TableRow<'step', 'name' | 'state' | 'total' | 'deadline'>> & { last_closed: Numeric };

/**
 * Reads `StoredRounds`. The primary key sorts `item:10` before `item:2`, so a binary search of eleven lookups finds the
 * last closed round. It reaches round 2,048, which is more than a job's steps and unread signals together.
 */
export function readRounds(t: Tables, job: RowKey, name: string) {
  const [scopeHash, id] = job;
  const probed = t.syntax.concat(`${name}:`, new Raw('r.closed + r.stride'));
  // For `name in (…)`, PostgreSQL and SQLite may read all of the job's steps.
  const first = firstRoundNames(name).map(
    each =>
      sql`select s.name, s.state, s.total, s.deadline from ${t.step} s where ${isStepOf(t, job)} and s.name = ${each}`,
  );

  return sql<RoundsRow>`
    with recursive rounds(closed, stride) as (
      select 1, 1024
      union all
      select r.closed + case when (
               select s.state <> 'open' and (s.total & ${new Raw(String(signalFlags.last))}) = 0
               from ${t.step} s where ${isStepOf(t, job)} and s.name = ${probed}
             ) then r.stride else 0 end,
             r.stride >> 1
      from rounds r where r.stride > 0
    )
    select j.version, (select max(closed) from rounds) as last_closed, s.name, s.state, s.total, s.deadline
    from ${t.job} j
    left join (${unionAll(first)}) s on 1 = 1
    where j.scope_hash = ${scopeHash} and j.id = ${id}
  `;
}

type SentSignal = Pick<Checkpoint, 'value' | 'total'>;

/** Stores a signal that the job doesn't wait for yet. A duplicate key would abort the caller's transaction. */
export function insertSignal(t: Tables, step: StepKey, { value, total }: SentSignal, now: Micros): Command {
  return t.syntax.insertNew({
    table: t.step,
    columns: [...stepKeyColumns, 'kind', 'state', 'value', 'total', 'created_at', 'updated_at'],
    rows: [[step.scopeHash, step.jobId, step.jobCreatedAt, step.name, 'signal', 'sent', value, total, now, now]],
    returning: ['name'],
  });
}

/** Stores a signal in the job's open wait. The wait's timeout competes for the same row. */
export function deliverSignal(t: Tables, step: StepKey, { value, total }: SentSignal, now: Micros): Command {
  return t.syntax.update({
    table: t.step,
    alias: 's',
    key: stepKeyColumns,
    set: { state: sql`'sent'`, value, total, updated_at: now },
    where: sql`${hasStepKey(step)} and (s.state = 'open') is true`,
  });
}

/**
 * Makes a job due if this step of it is open, and returns it. A running job keeps the time when it suspends. A finished
 * job is updated too, for the lock: a retry must not find the step open while the caller's transaction changes it.
 *
 * @param currentRead see `Run.currentRead`
 */
export function wakeJob(t: Tables, step: StepKey, now: Micros, currentRead = new Raw('')) {
  return t.syntax.update({
    table: t.job,
    key: ['scope_hash', 'id'],
    set: {
      next_run_at: sql`case when next_run_at > ${now} and finished_at is null then ${now} else next_run_at end`,
      revision: sql`revision + 1`,
    },
    where: sql`
      scope_hash = ${step.scopeHash} and id = ${step.jobId} and (created_at = ${step.jobCreatedAt}) is true
      and (select s.state from ${t.step} s where ${hasStepKey(step)} ${currentRead}) = 'open'
    `,
    returning: columnsOf('job', ['state', 'queue', 'name', 'version', 'priority']),
  });
}
