import { expect, test } from '@jest/globals';
import type { ResultSettlement } from '../../src/core/contracts/store.ts';
import { definitionsMetadata } from '../../src/core/rules/executor-metadata.ts';
import { defineJob } from '../../src/index.ts';
import { sentDuring, useHost } from '../adapter/staging/host.ts';
import { countJobs, ended, someRunningJobs, succeeded } from '../adapter/store/given.ts';
import { aClaim, anExecutor, someSubmissions, useJobs } from '../support/builders.ts';
import { aJob, forEachServer, forkOf } from './staging-world.ts';

/** Nearly 1 MB as JSON, and twice that in a statement. */
const large = `😀${'\\'.repeat(499_000)}'"😀`;
const many = <T>(count: number, create: (index: number) => T) => Array.from({ length: count }, (_, n) => create(n));

forEachServer(server => {
  const on = useJobs(server);
  const column = async (name: string) => {
    const rows = await forkOf(on).execute(`select ${name} as value from durable_job where ${name} is not null`);
    return rows.map(({ value }) => value as string);
  };

  test('a payload of 1 MB with emoji, quotes and backslashes is stored unchanged', async () => {
    await on.jobs.submit(aJob('large', {}, large));

    expect((await column('payload')).map(payload => JSON.parse(payload) === large)).toEqual([true]);
  });

  test('a search text may have 1,000 different letters', async () => {
    const letters = many(0x3000, n => String.fromCharCode(n)).filter(each => each !== each.toUpperCase());
    const text = letters.slice(0, 1000).join('');
    await on.jobs.submit([aJob('all', {}, text.replace('abc', 'ABC')), aJob('most', {}, text.slice(0, -1))]);

    expect((await on.jobs.admin.list({ text })).jobs).toMatchObject([{ id: 'all' }]);
  });

  // MySQL accepts statements of 64 MiB.
  if (server !== 'mariadb') return;

  test.each([
    [
      'stage()',
      () =>
        forkOf(on).transactional(em =>
          on.jobs.stage(
            em,
            many(9, n => aJob(`job-${n}`, {}, large)),
          ),
        ),
    ],
    ['concurrent calls of submit()', () => Promise.all(many(9, () => on.jobs.submit(aJob(undefined, {}, large))))],
  ])('%s stores payloads that together exceed 16 MiB once escaped', async (_, store) => {
    await store();

    expect((await column('payload')).map(payload => JSON.parse(payload) === large)).toEqual(Array(9).fill(true));
  });

  test('one settlement stores results that together exceed 16 MiB once escaped', async () => {
    const result = JSON.stringify(large);
    const attempts = await someRunningJobs(on, 5);

    await on.store.settle(attempts.map(attempt => ({ ...succeeded(attempt), result }) as ResultSettlement));

    expect((await column('result')).map(stored => stored === result)).toEqual(Array(5).fill(true));
  });

  test('one settlement stores errors and failure jobs that together exceed 16 MiB once escaped', async () => {
    const report = defineJob<unknown>()({ name: 'report', onFailure: defineJob<unknown>()({ name: 'failed' }) });
    const error = '\u0001'.repeat(8000);
    await on.store.register(anExecutor({ id: 'owner', metadata: definitionsMetadata([report]) }));
    await on.store.submit(someSubmissions(310, { definition: report }));
    on.clock.advance(1000);
    const { attempts } = await on.store.claim(aClaim({ executorId: 'owner', definitions: [report], limit: 310 }));

    await on.store.settle(attempts.map(attempt => ended(attempt, 'failed', { error })));

    expect((await column('last_error')).filter(stored => stored === error)).toHaveLength(310);
    expect(await countJobs(on, 'queued')).toBe(310);
  });
});

forEachServer(server => {
  const host = useHost(server);

  test('jobs with explicit ids take a few statements per thousand, even if half of them exist', async () => {
    const batch = many(2000, n => aJob(`job-${n}`));
    const em = forkOf(host);
    await em.begin();
    await em.execute('select count(*) from durable_job');
    await host.jobs.submit(batch.filter((_, n) => n % 2 === 0));

    const sent = await sentDuring(host, async () => {
      expect((await host.jobs.stage(em, batch)).map(({ created }) => created)).toEqual(many(2000, n => n % 2 === 1));
    }).finally(() => em.rollback());

    expect(sent).toHaveLength(10);
  });
});
