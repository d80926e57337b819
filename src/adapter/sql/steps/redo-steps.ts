import type { Micros } from '../../../core/basics/time.ts';
import type { RowKey } from '../job-row.ts';
import { list, Raw, sql, type Command, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { isStepOf, stepKeyColumns } from './step-row.ts';

/** @param currentRead see `Run.currentRead` */
export function readStepNames(t: Tables, job: RowKey, currentRead = new Raw('')): Statement {
  return sql`select s.name from ${t.step} s where ${isStepOf(t, job)} ${currentRead}`;
}

/** The condition that the step `s` is one of the named steps that a redo deletes: all but batches. */
export function isForgotten(t: Tables, job: RowKey, names: readonly string[]): Statement {
  return sql`${isStepOf(t, job)} and s.name in (${list(names)}) and s.kind <> 'batch'`;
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
