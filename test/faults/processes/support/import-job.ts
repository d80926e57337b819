import { defineEntity, p, type EntityManager } from '@mikro-orm/core';
import { defineJob, defineWorkflow, jobEntities, type Jobs } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';

/** A row that a step writes. It has no unique key, so that a repeated write is visible. */
class Entry {
  id!: number;
  label!: string;
}

export const entities = [
  defineEntity({
    class: Entry,
    name: 'Entry',
    tableName: 'entry',
    properties: { id: p.integer().primary().autoincrement(), label: p.string() },
  }),
  ...jobEntities,
];

export const importJob = defineWorkflow<object>()({
  name: 'import',
  maxAttempts: 2,
  retry: { base: 10, cap: 10 },
  steps: ['charge', 'book', 'lines', 'labels', 'close'],
  signals: { approved: true },
});
export const labelJob = defineJob<number>()({ name: 'label', onInterrupt: 'requeue' });

const pages = [1, 2, 3];

/** The labels that one import leaves, sorted. */
export const everyEntry = [
  'book',
  'close: receipt 7, 3 labels, approved by ada',
  ...pages.map(page => `label ${page}`),
  ...pages.map(page => `page ${page}`),
];

/** The places at which a test can interfere. Those that begin with `in` are at the end of a step's callback. */
export type Place = 'in charge' | 'after charge' | 'in book' | `in page ${number}` | 'before approval' | 'in close';

/** Uses every kind of step. */
export function importHandler(jobs: Jobs, at: (place: Place) => unknown = () => {}) {
  return jobs.handler(importJob, async job => {
    const receipt = await job.step('charge', async () => {
      await at('in charge');
      return 7;
    });
    await at('after charge');
    await job.transactionalStep('book', async em => {
      await write(em, 'book');
      await at('in book');
    });
    await job.iterate('lines', 1, async (em, page) => {
      await write(em, `page ${page}`);
      await job.stageBatch(em, 'labels', [labelJob.create(page)]);
      await at(`in page ${page}`);
      return page < pages.length ? page + 1 : null;
    });
    const { succeeded } = await job.waitForBatch('labels', { timeout: '1h' });
    await at('before approval');
    const approval = await job.waitForSignal('approved', { timeout: '1h' });
    await job.transactionalStep('close', async em => {
      await write(em, `close: receipt ${receipt}, ${succeeded} labels, approved by ${approval?.value as string}`);
      await at('in close');
    });
  });
}

export function labelHandler(jobs: Jobs) {
  return jobs.handler(labelJob, job => job.transactional(em => write(em, `label ${job.payload}`)));
}

export async function entriesIn(orm: TestOrm): Promise<string[]> {
  return (await orm.em.fork().findAll(Entry)).map(({ label }) => label).sort();
}

export async function clear(orm: TestOrm): Promise<void> {
  const tables = ['job_step', 'job_dependency', 'job_attempt', 'job', 'executor'].map(name => `durable_${name}`);
  for (const table of [...tables, 'entry']) await orm.em.fork().execute(`delete from ${table}`);
}

async function write(em: EntityManager, label: string): Promise<void> {
  await em.persist(Object.assign(new Entry(), { label })).flush();
}
