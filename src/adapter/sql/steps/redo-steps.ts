import type { Micros } from '../../../core/basics/time.ts';
import type { RowKey } from '../job-row.ts';
import { list, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { isStepOf } from './step-row.ts';

export function readStepNames(t: Tables, job: RowKey): Statement {
  return sql`select s.name from ${t.step} s where ${isStepOf(t, job)}`;
}

/** Deletes the named steps, except batches. */
export function forgetSteps(t: Tables, job: RowKey, names: readonly string[]): Statement {
  return sql`delete from ${t.step} as s where ${isStepOf(t, job)} and s.name in (${list(names)}) and s.kind <> 'batch'`;
}

/** Returns the named batches to their state before the wait. They keep their members. */
export function reopenBatches(t: Tables, job: RowKey, names: readonly string[], now: Micros): Statement {
  return sql`
    update ${t.step} as s set state = 'open', value = null, deadline = null, updated_at = ${now}
    where ${isStepOf(t, job)} and s.name in (${list(names)}) and s.kind = 'batch'
  `;
}
