import { sha256 } from '../../../src/core/basics/text.ts';
import { firstIdAt } from '../../../src/core/basics/timed-id.ts';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import type { TestOrm } from '../../support/orm.ts';
import { executeStandardSql } from '../../support/standard-sql.ts';

/** SQL expressions by column; `i` is the number of the row. */
type Columns = Readonly<Record<string, string | number>>;

const hour = 3_600_000_000;
const hash = `'${scopeHash('')}'`;

/** What has finished: `size` rows of each kind, of which retention has expired for 20 jobs. */
export async function addHistory(orm: TestOrm, size: number): Promise<void> {
  const at = `${now() - hour} + i`;
  const finished = { attempt_count: 1, created_at: at, finished_at: at };

  await addJobs(orm, 'succeeded', size, { ...finished, state: `'succeeded'` });
  await addJobs(orm, 'failed', size, { ...finished, state: `'failed'`, failure_reason: `'permanent_error'` });
  await addJobs(orm, 'expired', 20, { ...finished, state: `'succeeded'`, created_at: 'i', finished_at: 'i' });
  await addAttempts(orm, 'succeeded', size, {});
  await insert(orm, 'durable_job_dependency', size, {
    ...{ scope_hash: hash, job_id: `'failed-' || i`, parent_id: `'succeeded-' || i` },
  });
  await insert(orm, 'durable_job_audit', size, {
    ...{
      id: `'${firstIdAt(now() - hour).slice(0, 14)}' || i`,
      at,
      actor: `'ann'`,
      action: `'cancel'`,
      scope_hash: hash,
      scope: `''`,
    },
    target: `'failed-' || i`,
  });
  await insert(orm, 'durable_idempotency_claim', size, {
    ...{ key_hash: `'hash-' || i`, scope: `''`, key: `'key-' || i`, state: `'completed'` },
    ...{ owner_job_id: `'succeeded-' || i`, owner_token: `'token-' || i`, result_expires_at: `${now() + hour} + i` },
  });
  await addMessages(orm, 'sent', size, { state: `'sent'`, finished_at: at });
  await addReceipts(orm, size);
}

export function addReceipts(orm: TestOrm, count: number): Promise<unknown> {
  const at = `${now() - hour} + i`;

  return insert(orm, 'durable_inbox_message', count, {
    ...{ message_id: `'received-' || i`, consumer: `'billing'`, name: `'order.placed'`, version: `'1'` },
    ...{ content_hash: `'hash'`, state: `'processed'`, failure_count: 0, received_at: at, finished_at: at },
  });
}

/** What is still to do: `size` rows of each kind, and a fifth as many jobs that run elsewhere or wait for those. */
export async function addBacklog(orm: TestOrm, size: number): Promise<void> {
  await addJobs(orm, 'due', size, {});
  await addOthersJobs(orm, size, size / 5);
  await addJobs(orm, 'awaiting', size / 5, { state: `'awaiting'` });
  await insert(orm, 'durable_job_dependency', size / 5, {
    ...{ scope_hash: hash, job_id: `'awaiting-' || i`, parent_id: `'running-' || i` },
  });
  await addMessages(orm, 'pending', size, {});
  await addMessages(orm, 'ordered', size, { ordering_key: `'key-' || (i % 5)` });
}

/** Leaves statistics with pages but no rows, from which PostgreSQL expects one row however much a table grows. */
export async function analyzeDeletedRows(orm: TestOrm): Promise<void> {
  await addHistory(orm, 100);
  await addBacklog(orm, 100);
  for (const { meta } of jobEntities) await orm.em.execute(`delete from ${meta.tableName}`);
  await orm.em.execute('analyze');
}

/** Jobs that a new executor can't start: scheduled, without a handler, and running under other executors. */
export async function addOthersJobs(orm: TestOrm, queued: number, running: number): Promise<void> {
  const executors = running / 20;
  // Long, so that the index of running jobs has many pages.
  const executorId = `'${'other'.padEnd(120, '-')}' || (i % ${executors})`;

  await addJobs(orm, 'scheduled', queued, { next_run_at: `${now() + hour} + i` });
  await addJobs(orm, 'unhandled', queued, { name: `'nobody.knows'` });
  await addJobs(orm, 'running', running, {
    ...{ state: `'running'`, attempt_count: 1, attempt_token: `'token-' || i`, executor_id: executorId },
    started_at: now(),
  });
  await insert(orm, 'durable_executor', executors, {
    ...{ id: executorId, name: `'other'`, host: `'beta'`, state: `'active'`, lease_until: now() + hour },
    ...{ started_at: now(), metadata: `'{"definitions":[],"queues":null}'` },
  });
}

export function addJobs(orm: TestOrm, prefix: string, count: number, columns: Columns): Promise<unknown> {
  const at = `${now() - hour / 60} + i`;

  return insert(orm, 'durable_job', count, {
    ...{ scope_hash: hash, id: `'${prefix}-' || i`, scope: `''`, name: `'mail.send'`, version: `'1'`, payload: `'{}'` },
    ...{ queue: `'default'`, priority: 0, max_attempts: 3, attempt_limit: 3, next_run_at: at, state: `'queued'` },
    ...{ attempt_count: 0, failure_count: 0, on_interrupt: `'hold'`, progress: 0, revision: 1, created_at: at },
    ...columns,
  });
}

/** The first attempts of the jobs with this prefix, which have succeeded an hour ago. */
export function addAttempts(orm: TestOrm, prefix: string, count: number, columns: Columns): Promise<unknown> {
  const at = `${now() - hour} + i`;

  return insert(orm, 'durable_job_attempt', count, {
    ...{ scope_hash: hash, job_id: `'${prefix}-' || i`, ordinal: 1, token: `'token-' || i`, executor_id: `'gone'` },
    ...{ state: `'succeeded'`, progress: 0, started_at: at, ended_at: at },
    ...columns,
  });
}

export function addMessages(orm: TestOrm, prefix: string, count: number, columns: Columns): Promise<unknown> {
  const at = `${now() - hour / 60} + i`;
  const document = JSON.stringify({ name: 'order.placed', version: '1', content: '{}' });

  return insert(orm, 'durable_outbox_message', count, {
    ...{ id: `'${prefix}-' || i`, name: `'order.placed'`, version: `'1'`, state: `'pending'` },
    ...{ document: `'${document}'`, document_sha256: `'${sha256(document)}'` },
    ...{ lease_epoch: 0, send_count: 0, failure_count: 0, next_send_at: at, created_at: at },
    ...columns,
  });
}

export function insert(orm: TestOrm, table: string, count: number, columns: Columns): Promise<unknown> {
  return executeStandardSql(
    orm,
    `insert into ${table} (${Object.keys(columns)
      .map(name => `"${name}"`)
      .join(', ')})
     with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count})
     select ${Object.values(columns).join(', ')} from n`,
  );
}

function now(): number {
  return Date.now() * 1000;
}
