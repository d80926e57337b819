import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { defineJob, Jobs, PermanentError } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { Log } from '../executor/support/log.ts';
import { dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';
import { hostWithList } from './host.ts';

const mail = defineJob<null>()({ name: 'mail.send' });
const aMessage = (id: string) => ({ id, name: 'order.paid', version: '1', content: '{}' });

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs;
  const log = new Log();

  beforeAll(async () => {
    orm = await hostWithList(driver);
    await orm.migrator.up({ to: 'Migration20261130000010_durable_subjects_logs' });
    jobs = new Jobs({ orm, logger: log, notifications: false, unitOfWork: { requestContext: true } });
  });
  afterAll(() => dropOrm(orm));

  test('without `durable_inbox_content`, executors and relays start and are healthy', async () => {
    const workers = [
      jobs.executor({ handlers: [jobs.handler(mail, () => {})] }),
      jobs.relay({ transport: { publish: async () => {} } }),
    ];

    for (const worker of workers) await worker.start();
    const { status } = await jobs.health({ timeout: '1m' });
    for (const worker of workers) await worker.stop();

    expect(status).toBe('ok');
  });

  test('without `durable_inbox_content`, a test drains jobs in its own transaction', async () => {
    const em = orm.em.fork();
    await em.begin();
    await jobs.stage(em, mail.create(null));

    const drained = testJobs(jobs).drain({ em, handlers: [jobs.handler(mail, () => {})] });

    expect((await drained.finally(() => em.rollback())).succeeded).toBe(1);
  });

  test('without `durable_inbox_content`, a dead letter is listed, replayed and processed', async () => {
    const consume = (handle: () => Promise<void>) => jobs.unitOfWork.consume(aMessage('m-1'), 'billing', handle);
    await consume(() => Promise.reject(new PermanentError('no such order')));

    const { messages } = await jobs.inbox.list();

    expect(messages).toMatchObject([{ id: 'm-1' }]);
    expect(messages[0]).not.toHaveProperty('stored');
    expect(await jobs.inbox.replay('m-1', 'billing')).toBe('waits_for_delivery');
    expect(await consume(async () => {})).toMatchObject({ outcome: 'processed' });
  });
});
