import { beforeEach, expect, test } from '@jest/globals';
import { scopeHash } from '../../src/core/job/option-checks.ts';
import { insertMany } from '../adapter/store/many-jobs.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { textOf, Visitor } from './support/visitor.ts';

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on);

  /** The indexes have more jobs before the two mails than a count scans. */
  beforeEach(async () => {
    await insertMany(on.orm, 'charge', 10_100, { queue: `'billing'` });
    await on.orm.em.fork().execute('update durable_job set scope_hash = ?', [scopeHash('')]);
    await on.jobs.submit(['mail-1', 'mail-2'].map(id => aSubmission({ id, queue: 'mail' })));
    on.clock.advance(1000);
  });

  test('a preview counts the few jobs of a queue next to a long one', async () => {
    const { text } = await visitor.get({ page: 'bulk', do: 'bulk-cancel', view: 'waiting', queue: 'mail' });

    expect(textOf(text)).toContain('Cancel 2 jobs?');
  });

  test('a preview counts the few failed jobs of a queue behind those of another', async () => {
    const endedAt = `case queue when 'mail' then 1 else created_at + 1 end`;
    await on.orm.em.fork().execute(`update durable_job set state = 'failed', finished_at = ${endedAt}`);

    const { text } = await visitor.get({ page: 'bulk', do: 'bulk-purge', view: 'failed', queue: 'mail' });

    expect(textOf(text)).toContain('Delete 2 jobs?');
  });

  test('a preview counts a selected job', async () => {
    const { text } = await visitor.post({ page: 'jobs' }, { action: 'bulk-cancel', job: '["","mail-1"]' });

    expect(textOf(text)).toContain('Cancel 1 job?');
  });

  test('jobs of a scope are counted by their ids', async () => {
    expect(await on.jobs.admin.count({ scope: '', ids: ['mail-1', 'none'] })).toEqual({ count: 1, isMore: false });
  });
});
