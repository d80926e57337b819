import type { TestOrm } from '../../support/orm.ts';
import { executeStandardSql } from '../../support/standard-sql.ts';

/** Columns of many jobs, as expressions of their number `i`. */
export interface Columns {
  readonly queue?: string;
  readonly name?: string;
  readonly state?: 'queued' | 'succeeded' | 'failed';
  readonly priority?: string;
  readonly nextRunAt?: string;
}

/** Stores many jobs in one statement, with ids that begin with `prefix`. */
export async function insertMany(orm: TestOrm, prefix: string, count: number, columns: Columns = {}): Promise<void> {
  const { queue = `'default'`, name = `'mail.send'`, state = 'queued', priority = '0', nextRunAt = 'i' } = columns;

  await executeStandardSql(
    orm,
    `insert into durable_job (scope_hash, id, scope, name, version, payload, queue, priority, max_attempts, attempt_limit, next_run_at,
       state, attempt_count, failure_count, on_interrupt, progress, revision, created_at, finished_at)
     with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count})
     select '${'f'.repeat(64)}', '${prefix}-' || i, '', ${name}, '1', '{}', ${queue}, ${priority}, 1, 1, ${nextRunAt},
       '${state}', 0, 0, 'hold', 0, 1, i, ${state === 'queued' ? 'null' : 'i'} from n`,
  );
}
