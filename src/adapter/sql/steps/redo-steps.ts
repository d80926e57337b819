import type { Micros } from '../../../core/basics/time.ts';
import type { RowKey } from '../job-row.ts';
import { list, sql, type Command, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { isStepOf, stepKeyColumns } from './step-row.ts';

export function readStepNames(t: Tables, job: RowKey): Statement {
  return sql`select s.name from ${t.step} s where ${isStepOf(t, job)}`;
}

/** Deletes the named steps, except batches. */
export function forgetSteps(t: Tables, job: RowKey, names: readonly string[]): Command {
  return t.syntax.delete({
    table: t.step,
    key: stepKeyColumns,
    chosen: sql`
      select s.scope_hash, s.job_id, s.job_created_at, s.name from ${t.step} s
      where ${isStepOf(t, job)} and s.name in (${list(names)}) and s.kind <> 'batch'
    `,
  });
}

/** Returns the named batches to their state before the wait. They keep their members. */
export function reopenBatches(t: Tables, job: RowKey, names: readonly string[], now: Micros): Command {
  return t.syntax.update({
    table: t.step,
    alias: 's',
    key: stepKeyColumns,
    set: sql`state = 'open', value = null, deadline = null, updated_at = ${now}`,
    where: sql`${isStepOf(t, job)} and s.name in (${list(names)}) and s.kind = 'batch'`,
  });
}
