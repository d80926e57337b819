import type { Micros } from '../../../core/basics/time.ts';
import type { SqlDialect } from '../dialect.ts';
import type { RowKey } from '../job-row.ts';
import { sql, type Command, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { hasStepKey, isStepOf, stepKeyColumns, type StepKey } from './step-row.ts';

/** Reads a job, its `StepUsage`, and its step with this name. `step_value` only tells whether there is a value. */
export function readRecipient(t: Tables, { byteLength }: SqlDialect, job: RowKey, name: string): Statement {
  const [scopeHash, id] = job;
  const bytes = byteLength(sql`s.value`);

  return sql`
    select j.name, j.state, j.created_at, step.kind as step_kind, step.state as step_state, step.value as step_value,
           used.unread, used.unread_bytes, used.bytes
    from ${t.job} j
    cross join (
      select count(case when s.state = 'sent' then 1 end) as unread,
             coalesce(sum(case when s.state = 'sent' then ${bytes} end), 0) as unread_bytes,
             coalesce(sum(${bytes}), 0) as bytes
      from ${t.step} s where ${isStepOf(t, job)}
    ) used
    left join (
      select s.kind, s.state, case when s.value is not null then '' end as value
      from ${t.step} s where ${isStepOf(t, job)} and s.name = ${name}
    ) step on 1 = 1
    where j.scope_hash = ${scopeHash} and j.id = ${id}
  `;
}

/** Stores a signal that the job doesn't wait for yet. A duplicate key would abort the caller's transaction. */
export function insertSignal(t: Tables, step: StepKey, value: string, now: Micros): Command {
  return t.syntax.insertNew({
    table: t.step,
    columns: [...stepKeyColumns, 'kind', 'state', 'value', 'total', 'created_at', 'updated_at'],
    rows: [[step.scopeHash, step.jobId, step.jobCreatedAt, step.name, 'signal', 'sent', value, 0, now, now]],
    returning: ['name'],
  });
}

/** Stores a signal in the job's open wait. The wait's timeout competes for the same row. */
export function deliverSignal(t: Tables, step: StepKey, value: string, now: Micros): Command {
  return t.syntax.update({
    table: t.step,
    alias: 's',
    key: stepKeyColumns,
    set: sql`state = 'sent', value = ${value}, updated_at = ${now}`,
    where: sql`${hasStepKey(step)} and (s.state = 'open') is true`,
  });
}
