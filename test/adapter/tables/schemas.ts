import type { EntityMetadata } from '@mikro-orm/core';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import type { Jobs } from '../../../src/jobs.ts';
import { createTables, dbNameOf, openOrm, type OrmOptions, type TestOrm } from '../../support/orm.ts';

export const mail = defineJob()({ name: 'mail' });

/** Submits one job and stages another, and returns how they ended. */
export async function runBoth(jobs: Jobs<TestOrm['em']>, em: TestOrm['em']): Promise<string[]> {
  const executor = jobs.executor({ handlers: [jobs.handler(mail, () => {})], concurrency: 2 });
  await executor.start();

  const submitted = await jobs.submit(mail.create({}));
  const staged = await em.fork().transactional(inside => jobs.stage(inside, mail.create({})));
  const ended = [];
  for (const { job } of [submitted, staged]) ended.push(await jobs.scope('').wait(job.id, { timeout: '30s' }));
  await executor.stop();

  return ended.map(({ state }) => state);
}

/** Changes the library's entity metadata, as an application can. */
export function onMetadata(change: (meta: EntityMetadata) => void): OrmOptions {
  return { discovery: { onMetadata: meta => void (meta.tableName?.startsWith('durable_') && change(meta)) } };
}

export const tablesPerTenant = onMetadata(meta => (meta.schema = '*'));

/** Like `tablesPerTenant`, for an ORM whose tables exist: with that option, it wouldn't create them. */
export function followTenants(orm: Pick<TestOrm, 'em'>): void {
  for (const meta of orm.em.getMetadata()) {
    if (meta.tableName?.startsWith('durable_')) meta.schema = '*';
  }
}

/** Migrates each schema with its own ORM, as an application might. */
export async function createTablesIn(orm: TestOrm, schema: string): Promise<void> {
  await createTables(await openOrm('postgresql', jobEntities, { dbName: dbNameOf(orm), schema }));
}

/** How many jobs there are in each schema. */
export async function countIn(orm: TestOrm, ...schemas: readonly string[]): Promise<number[]> {
  const em = orm.em.fork({ disableContextResolution: true });
  const counts = [];
  for (const schema of schemas) {
    const [row] = await em.execute<Array<{ n: unknown }>>(`select count(*) as n from ${schema}.durable_job`);
    counts.push(Number(row!.n));
  }

  return counts;
}
