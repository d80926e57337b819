// Types of the adapter's statements and their rows. Compiled by both type checks, never run.
import type { SqlDialect } from '../../src/adapter/sql/dialect.ts';
import { toAttempt, toSnapshot, type StartedRow } from '../../src/adapter/sql/job-row.ts';
import { readJob } from '../../src/adapter/sql/jobs.ts';
import { countMessages } from '../../src/adapter/sql/outbox.ts';
import { readQueues } from '../../src/adapter/sql/queues.ts';
import { prepared, sql, type Run, type Statement } from '../../src/adapter/sql/statement.ts';
import { columnsOf, namesOf } from '../../src/adapter/sql/table-rows.ts';
import type { Tables } from '../../src/adapter/sql/tables.ts';
import { expectType } from './same-type.ts';

export async function selectLists(run: Run, t: Tables, started: Omit<StartedRow, 'timeout_ms'>): Promise<void> {
  const query = sql`select ${columnsOf('job', ['id'])}, ${columnsOf('job', ['queue'])} from ${t.job}`;
  const row = (await run(prepared(query)))[0]!;

  expectType<string>()(row.id);
  expectType<string>()(row.queue);
  // @ts-expect-error a misspelt column in a select list
  columnsOf('job', ['timeout']);
  // @ts-expect-error a column of another table
  columnsOf('queue', ['timeout_ms']);
  // @ts-expect-error a misspelt column in a mapper
  void row.qeue;
  // @ts-expect-error the statement doesn't select it
  void row.timeout_ms;
  // @ts-expect-error the mapper reads more columns
  toSnapshot(row);
  // @ts-expect-error a claim must select `timeout_ms`
  toAttempt(started, 0);
  // @ts-expect-error a subquery adds no columns
  void (await run(sql`select 1 where exists (${query})`))[0]!.id;
  // @ts-expect-error an annotation adds no columns
  void (sql`select 1` satisfies Statement<{ id: string }>);
  // @ts-expect-error a dialect must select what its contract promises
  void ((() => run(query)) satisfies SqlDialect['claimJobs']);
  // @ts-expect-error a misspelt aggregate
  void (await run(countMessages(t)))[0]!.pendng;
}

export async function driverValues(run: Run, t: Tables): Promise<void> {
  const job = (await run(readJob(t, '', '')))[0]!;

  expectType<number | string>()(job.created_at);
  expectType<number | string | null>()(job.finished_at);
  expectType<string | null>()(job.metadata);
  expectType<boolean | 0 | 1>()((await run(readQueues(t)))[0]!.paused);
}

export async function writes(run: Run, { syntax, queue: table }: Tables, rows: Statement): Promise<void> {
  const insert = { table, columns: ['name'], rows: [], returning: ['name'] } as const;
  const upsert = { table, key: ['name'], columns: ['name'], rows, overwrite: ['paused'] } as const;
  const update = { table, key: ['name'], set: { paused: true }, where: sql`true` } as const;

  syntax.upsert(upsert);
  expectType<string>()((await run(syntax.insertNew(insert)))[0]!.name);
  expectType<string>()((await run(syntax.update(update)))[0]!.name);
  // @ts-expect-error a misspelt inserted column
  syntax.insertNew({ ...insert, columns: ['nme'] });
  // @ts-expect-error a misspelt property of an inserted row
  syntax.insertNew({ ...insert, columns: namesOf({ name: '', pased: true }) });
  // @ts-expect-error a misspelt returned column
  syntax.insertNew({ ...insert, returning: ['nme'] });
  // @ts-expect-error a misspelt overwritten column
  syntax.upsert({ ...upsert, overwrite: ['pased'] });
  // @ts-expect-error a misspelt assigned column
  syntax.update({ ...update, set: { name: '', pased: true } });
  // @ts-expect-error the column isn't nullable
  syntax.update({ ...update, set: { paused: null } });
  // @ts-expect-error a misspelt key
  syntax.delete({ table, key: ['nme'], chosen: rows });
  // @ts-expect-error an update returns only its key by default
  void (await run(syntax.update(update)))[0]!.paused;
}
