import { expect, test } from '@jest/globals';
import { Migrator } from '@mikro-orm/migrations';
import { jobMigrations } from '../../migrations/index.ts';
import * as library from '../../src/index.ts';
import { createOrm, dropOrm, forEachDriver } from '../support/orm.ts';

// In its own file, because discovery completes an entity's metadata for every ORM that shares the module.
const entities = [
  library.Job,
  library.JobAttempt,
  library.JobDependency,
  library.JobExecutor,
  library.JobQueue,
  library.RecurringJob,
  library.IdempotencyClaim,
  library.InboxMessage,
  library.OutboxMessage,
];

forEachDriver(driver => {
  test('a configuration that lists the entities of 0.1.0 one by one can use the later tables', async () => {
    const orm = await createOrm(driver, entities, {
      createSchema: false,
      extensions: [Migrator],
      migrations: { migrationsList: jobMigrations, snapshot: false, silent: true },
    });
    await orm.migrator.up();
    const jobs = new library.Jobs({ orm });
    const sync = library.defineJob<object>()({ name: 'sync', limit: { concurrency: 1 }, signals: { go: true } });
    await jobs.submit(sync.create({}, { id: 'job-1' }));

    await jobs.signal(sync, 'job-1', 'go');
    await jobs.limits.set('sync', { concurrency: 2 }, { actor: 'operator' });
    await jobs.executor({ handlers: [jobs.handler(sync, async () => {})] }).runUntilIdle();

    expect(await jobs.get('job-1')).toMatchObject({ state: 'succeeded' });
    expect(await jobs.limits.list()).toMatchObject([{ key: 'sync', override: { concurrency: 2 } }]);
    expect(await jobs.steps('job-1')).toMatchObject([{ name: 'go', state: 'sent' }]);
    await dropOrm(orm);
  });
});
