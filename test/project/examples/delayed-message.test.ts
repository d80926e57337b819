import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob, defineMessage, jobEntities, Jobs, type RegisteredHandler } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';

type Em = TestOrm['em'];

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs<Em>;
  let kit: ReturnType<typeof testJobs<Em>>;
  let handler: RegisteredHandler<Em>;

  async function publishedAfter(duration: '71h' | '1h' | '3d') {
    kit.clock.advance(duration);
    await kit.drain({ handlers: [handler] });

    return (await jobs.outbox.list({ states: ['pending'] })).messages;
  }

  beforeEach(async () => {
    orm = await createOrm(driver, jobEntities);
    jobs = new Jobs({ orm });
    kit = testJobs(jobs);
    const scope = { defineJob, defineMessage, orm, jobs, order: { id: '1' } };
    handler = await runSample(sampleWith('docs/outbox.md', 'const orderOverdue'), scope, 'announce');
  });
  afterEach(() => dropOrm(orm));

  test('a delayed message is added once, when its job is due', async () => {
    expect(await publishedAfter('71h')).toEqual([]);
    expect(await publishedAfter('1h')).toMatchObject([{ name: 'order.overdue', key: 'order:1' }]);
    expect(await publishedAfter('3d')).toHaveLength(1);
  });

  test('a delayed message is not added if its job is cancelled by its subject', async () => {
    await jobs.cancelBySubject('order:1');

    expect(await publishedAfter('3d')).toEqual([]);
  });
});
