import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { inspect } from 'node:util';
import { definitionsMetadata } from '../../src/core/rules/executor-metadata.ts';
import { defineJob, PermanentError } from '../../src/index.ts';
import { anExecutor } from '../support/builders.ts';
import { forEachDriver, isMysql } from '../support/orm.ts';
import { World } from './support/world.ts';

const alert = defineJob<unknown>()({ name: 'alert' });
const echo = defineJob<string, string>()({ name: 'echo', result: true, onFailure: alert });
const plain = defineJob<unknown>()({ name: 'plain' });
const patiently = { timeout: '50s' } as const;

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  const execute = (sql: string) => world.orm.em.fork().execute(sql);
  const logged = () => inspect(world.log.entries, { depth: null, maxStringLength: null, showHidden: true });
  const echoing = () =>
    world.jobs.handler(echo, job => {
      if (job.id === 'throws') throw new PermanentError('declined');
      return job.id === 'transactional' ? job.transactional(async () => job.payload) : job.payload;
    });

  /** Makes the database refuse the jobs that match a condition, and returns a function that ends this. */
  async function refuse(write: 'insert' | 'update', condition: string): Promise<() => Promise<unknown>> {
    if (driver === 'postgresql') {
      await execute(`alter table durable_job add constraint refusal check (not (${condition}))`);
      return () => execute('alter table durable_job drop constraint refusal');
    }

    const body = isMysql(driver)
      ? `for each row if new.${condition} then signal sqlstate '45000' set message_text = 'refusal'; end if`
      : `when new.${condition} begin select raise(abort, 'refusal'); end`;
    await execute(`create trigger refusal before ${write} on durable_job ${body}`);
    return () => execute('drop trigger refusal');
  }

  test.each([
    ['with a lease', 1, '1h'],
    ['without a lease', null, false],
  ] as const)('a refused failure job blocks neither a start nor other recoveries, %s', async (_, leaseUntil, lease) => {
    const { jobs, log } = world;
    await jobs.store.register(anExecutor({ id: 'dead', leaseUntil, metadata: definitionsMetadata([echo, plain]) }));
    await jobs.submit([echo.create('secret', { id: 'refused' }), plain.create(1, { id: 'other' })]);
    await jobs.store.claim({ executorId: 'dead', definitions: [echo, plain], queues: null, limit: 2 });
    const allow = await refuse('insert', `name = 'alert'`);

    const first = world.executor([echoing()], { lease });
    await first.start();
    await first.stop();

    expect(await jobs.get('other')).toMatchObject({ state: 'interrupted' });
    expect(await jobs.get('refused')).toMatchObject({ state: 'running' });
    expect(log.of('recover_refused')[0]).toMatchObject({ count: 1, jobs: [{ scope: '', id: 'refused' }] });
    expect(logged()).not.toContain('secret');

    await allow();
    await world.executor([echoing()], { lease }).start();

    expect(await jobs.get('refused')).toMatchObject({ state: 'interrupted' });
    expect((await jobs.scope('').list({ names: ['alert'] })).jobs).toHaveLength(1);
  });

  test.each([
    ['result', 'returns', 'update', `result like '%secret%'`, 'succeeded'],
    ['failure job', 'throws', 'insert', `name = 'alert'`, 'failed'],
  ] as const)('a refused %s is retried, not logged, and delays no other job', async (_, id, write, when, state) => {
    const { jobs, log } = world;
    await jobs.submit([echo.create('a - secret', { id }), echo.create('fine', { id: 'other' })]);
    const allow = await refuse(write, when);

    await world.executor([echoing()]).start();

    expect(await jobs.wait(echo, 'other', patiently)).toBe('fine');
    expect(await log.until('settle_failed')).toMatchObject({
      id,
      error: { message: expect.stringContaining('refusal') },
    });
    expect(logged()).not.toContain('secret');
    await allow();
    expect(await jobs.wait(id, patiently)).toMatchObject({ state, attemptCount: 1 });
  });

  test("a refused result of `job.transactional()` isn't quoted in the job's error", async () => {
    await world.jobs.submit(echo.create('secret', { id: 'transactional', maxAttempts: 1 }));
    await refuse('update', `result like '%secret%'`);

    await world.executor([echoing()]).start();

    const { lastError } = await world.jobs.wait('transactional', patiently);
    expect(lastError).toContain('refusal');
    expect(lastError).not.toContain('secret');
  });

  // SQLite stores any text.
  if (driver === 'postgresql') {
    test('a result that the database rejects as a value fails its job, and no other', async () => {
      const { jobs } = world;
      const ids = ['returns', 'transactional'];
      await jobs.submit([...ids.map(id => echo.create('secret\0', { id })), echo.create('fine', { id: 'other' })]);
      // `jsonb` can't hold NUL.
      await execute('create index by_result on durable_job ((result::jsonb))');

      await world.executor([echoing()]).start();

      expect(await jobs.wait(echo, 'other', patiently)).toBe('fine');
      for (const id of ids) {
        const job = await jobs.wait(id, patiently);
        expect(job).toMatchObject({ state: 'failed', failureReason: 'result_invalid', attemptCount: 1 });
        expect(job.lastError).not.toContain('secret');
      }
      expect((await jobs.scope('').list({ names: ['alert'] })).jobs).toHaveLength(2);
    });
  }
});
