import type { RowKey } from '../job-row.ts';
import { prepared, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';
import { isStepOf } from './step-row.ts';

/** A job's steps, oldest first, or only the one with this name. */
export function readSteps(t: Tables, job: RowKey, name: string | undefined): Statement {
  return prepared(sql`
    select s.name, s.kind, s.state, s.value, s.deadline, s.total, s.batch_id, s.created_at, s.updated_at
    from ${t.step} s
    where ${isStepOf(t, job)} ${name === undefined ? sql`order by s.created_at, s.name` : sql`and s.name = ${name}`}
  `);
}
