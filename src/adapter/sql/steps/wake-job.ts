import type { Micros } from '../../../core/basics/time.ts';
import { Raw, sql, type Command } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { hasStepKey, type StepKey } from './step-row.ts';

/**
 * Makes a job due if this step of it is open, and returns it. A running job keeps the time when it suspends. A finished
 * job is updated too, for the lock: a retry must not find the step open while the caller's transaction changes it.
 *
 * @param currentRead see `Run.currentRead`
 */
export function wakeJob(t: Tables, step: StepKey, now: Micros, currentRead = new Raw('')): Command {
  return t.syntax.update({
    table: t.job,
    key: ['scope_hash', 'id'],
    set: sql`
      next_run_at = case when next_run_at > ${now} and finished_at is null then ${now} else next_run_at end,
      revision = revision + 1
    `,
    where: sql`
      scope_hash = ${step.scopeHash} and id = ${step.jobId} and (created_at = ${step.jobCreatedAt}) is true
      and (select s.state from ${t.step} s where ${hasStepKey(step)} ${currentRead}) = 'open'
    `,
    returning: sql`state, queue, name, version`,
  });
}
