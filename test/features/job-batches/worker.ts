import type { EntityManager } from '@mikro-orm/postgresql';
import { defineJob, Jobs, PermanentError, transactionalBatch, type BatchedJob } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { entities } from '../../executor/support/world.ts';
import { closeOrm, openOrm, type Driver } from '../../support/orm.ts';

// Runs the due jobs, with or without batches. Each job's metadata says what goes wrong with it.
const [driver, dbName, mode] = process.argv.slice(2) as [Driver, string, 'batches' | 'singly'];
const orm = await openOrm(driver, entities, { dbName });
const jobs: Jobs<EntityManager> = new Jobs({ orm, logger: new Log(), notifications: false });
const book = defineJob<{ n: number }>()({ name: 'book' });
const die = () => void process.kill(process.pid, 'SIGKILL');

async function work(em: EntityManager, batch: ReadonlyArray<BatchedJob<{ n: number }>>): Promise<void> {
  await em.insertMany(
    Note,
    batch.map(job => ({ id: crypto.randomUUID(), text: String(job.payload.n) })),
  );

  for (const { metadata, attempt } of batch) {
    if (metadata.fault === 'throw') throw new PermanentError('refused');
    if (attempt > 1) continue;
    if (metadata.fault === 'kill') die();
    if (metadata.fault === 'kill after commit') {
      em.getEventManager().registerSubscriber({ afterTransactionCommit: die });
    }
  }
}

const handler =
  mode === 'batches'
    ? jobs.handler(book, transactionalBatch({ size: 5, groupBy: () => '' }, work))
    : jobs.handler(book, job => job.transactional(em => work(em, [job])));
const executor = jobs.executor({
  handlers: [handler],
  middleware: [(job, next) => (job.metadata.fault === 'cancel' ? jobs.cancel(job.id).then(next) : next())],
  concurrency: 2,
  lease: false,
});

await executor.runUntilIdle();
await closeOrm(orm);
