import type { Micros } from '../../../core/basics/time.ts';
import type { RowKey } from '../job-row.ts';
import { sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { hasStepKey, isStepOf, type StepKey } from './step-row.ts';

/**
 * Reads a job, and its step with this name. `step_value` only tells whether there is a value. `unread` counts the job's
 * unread signals, unless the step exists.
 */
export function readRecipient(t: Tables, job: RowKey, name: string): Statement {
  const [scopeHash, id] = job;

  return sql`
    select j.name, j.state, j.created_at, step.kind as step_kind, step.state as step_state, step.value as step_value,
           case when step.kind is null then (
             select count(case when s.state = 'sent' then 1 end) from ${t.step} s where ${isStepOf(t, job)}
           ) else 0 end as unread
    from ${t.job} j
    left join (
      select s.kind, s.state, case when s.value is not null then '' end as value
      from ${t.step} s where ${isStepOf(t, job)} and s.name = ${name}
    ) step on 1 = 1
    where j.scope_hash = ${scopeHash} and j.id = ${id}
  `;
}

/** Stores a signal that the job doesn't wait for yet. A duplicate key would abort the caller's transaction. */
export function insertSignal(t: Tables, step: StepKey, value: string, now: Micros): Statement {
  return sql`
    insert into ${t.step} (scope_hash, job_id, job_created_at, name, kind, state, value, total, created_at, updated_at)
    values (${step.scopeHash}, ${step.jobId}, ${step.jobCreatedAt}, ${step.name}, 'signal', 'sent', ${value}, 0, ${now}, ${now})
    on conflict do nothing
    returning name
  `;
}

/** Stores a signal in the job's open wait. The wait's timeout competes for the same row. */
export function deliverSignal(t: Tables, step: StepKey, value: string, now: Micros): Statement {
  return sql`
    update ${t.step} as s set state = 'sent', value = ${value}, updated_at = ${now}
    where ${hasStepKey(step)} and (s.state = 'open') is true
    returning name
  `;
}
