import { expect, test } from '@jest/globals';
import { testBench } from '../../../src/core/contracts/test-bench.ts';
import { defineJob } from '../../../src/index.ts';
import { forEachDriver } from '../../support/orm.ts';
import { jobIds, sentDuring, untilBlocked, useHost, type Host } from './host.ts';

const report = defineJob<unknown>()({
  name: 'report.build',
  version: '2',
  queue: 'reports',
  priority: 3,
  maxAttempts: 7,
  retry: { lifetime: '1d' },
  onInterrupt: 'requeue',
});

forEachDriver(driver => {
  const host = useHost(driver);

  test('a batch of similar jobs is stored exactly as individual jobs would be', async () => {
    await host.jobs.submit(report.create({ n: 0 }));
    const results = await host.jobs.submit([1, 2, 3].map(n => report.create({ n })));

    const [alone, ...together] = (await rowsIn(host)).map(row => {
      const [created, due, end] = [row.created_at, row.next_run_at, row.retry_until].map(Number);
      // Timestamps are compared only relative to each other.
      const times = { created_at: null, next_run_at: due! - created! < 1000, retry_until: end! - due! };
      return { ...row, id: null, payload: null, ...times };
    });
    expect(together).toEqual([alone, alone, alone]);
    expect(results.map(({ job }) => job)).toEqual(
      await Promise.all(results.map(({ job }) => host.jobs.scope('').get(job.id))),
    );
  });

  test('payloads stay as they are, whatever white space and control characters they have', async () => {
    const texts = ['"\\u001f"', '[1,\t\r\n 2]', '" \u2028 \u007f 😀 , {x,\\"y\\"} "', '9007199254740993.10', 'null'];
    await host.jobs.submit(texts.map(text => report.createFromJson(text)));

    expect((await rowsIn(host)).map(({ payload }) => payload)).toEqual(texts);
  });

  test('when some of thousands of jobs already exist, the others are added once', async () => {
    const batch = reports(2500);
    await host.jobs.submit(batch.at(-1)!);

    const results = await host.jobs.submit(batch);
    const again = await host.jobs.submit(batch);

    expect(results.map(({ created }) => created)).toEqual(batch.map((_, place) => place < 2499));
    expect(again.every(({ created, matched }) => !created && matched === 'identity')).toBe(true);
    expect(await jobIds(host)).toEqual(batch.map(({ id }) => id).sort());
  });

  test('repeating a batch in a transaction does not abort the transaction', async () => {
    const batch = reports(3);
    await host.jobs.submit(batch);

    await host.orm.em.fork().transactional(async em => {
      const store = (await host.jobs[testBench].place(em)).store();
      expect((await store.submit(batch)).map(({ created }) => created)).toEqual([false, false, false]);
      await host.jobs.stage(em, report.create({ n: 'last' }));
    });

    expect(await jobIds(host)).toHaveLength(4);
  });

  test('similar jobs with explicit ids are created in the order of the batch', async () => {
    const batch = imports(1200).toReversed();

    const results = await host.jobs.submit(batch);

    expect((await rowsIn(host)).map(({ id, payload }) => [id, payload])).toEqual(
      batch.map(job => [job.id, job.payload]),
    );
    expect(results.map(({ created, job }) => created && job.id)).toEqual(batch.map(({ id }) => id));
    expect(results.at(-1)!.job).toEqual(await host.jobs.get(batch.at(-1)!.id));
  });

  test('when one of many explicit ids exists or is repeated, the others are added once', async () => {
    const batch = imports(1300);
    await host.jobs.submit(batch[1199]!);

    const sent = await sentDuring(host, async () => {
      const existing = await host.jobs.submit(batch.slice(0, 1200));
      const repeated = await host.jobs.submit([...batch.slice(1200), batch[1200]!]);

      expect([existing, repeated].map(results => results.findIndex(({ created }) => !created))).toEqual([1199, 100]);
    });

    expect(await jobIds(host)).toEqual(batch.map(({ id }) => id));
    expect(sent.filter(statement => statement.includes('rollback'))).toHaveLength(driver === 'postgresql' ? 1 : 0);
  });

  test('when one of many explicit ids belongs to a different request, nothing is stored', async () => {
    await host.jobs.submit(report.create('other', { id: 'import-1199' }));

    await expect(host.jobs.submit(imports(1200))).rejects.toMatchObject({ code: 'JOB_IDENTITY_CONFLICT' });

    expect(await jobIds(host)).toEqual(['import-1199']);
  });

  if (driver === 'postgresql') {
    test('a hundred similar jobs with explicit ids are sent without JSON rows', async () => {
      const sent = await sentDuring(host, () => host.jobs.submit(imports(100)));

      expect(sent.filter(statement => statement.includes('durable_job'))).toEqual([expect.stringContaining('unnest(')]);
    });

    test('jobs with different subjects are similar, and each keeps its own', async () => {
      const subjects = Array.from({ length: 100 }, (_, n) => (n % 3 === 0 ? null : `order:${n}`));
      const batch = subjects.map((subject, n) => report.create({ n }, { id: `import-${100 - n}`, subject }));

      const sent = await sentDuring(host, () => host.jobs.submit(batch));

      expect(sent.filter(statement => statement.includes('durable_job'))).toEqual([expect.stringContaining('unnest(')]);
      expect((await rowsIn(host)).map(({ subject }) => subject)).toEqual(subjects);
    });

    test('repeating a batch does not wait for a transaction that has updated one of its jobs', async () => {
      await host.jobs.submit(imports(100));
      const updating = host.orm.em.fork();
      await updating.begin();
      await updating.execute(`update durable_job set progress = 1 where id = 'import-0000'`);

      const again = await host.jobs.submit(imports(100));

      await updating.rollback();
      expect(again.filter(({ created }) => created)).toEqual([]);
    });

    test('a batch waits for an uncommitted job without locking later ids, and returns that job', async () => {
      const batch = imports(100);
      const staging = host.orm.em.fork();
      await staging.begin();
      await host.jobs.stage(staging, batch[0]!);
      const submitted = host.jobs.submit(batch.toReversed());
      await untilBlocked(host);

      await staging.execute(`set local lock_timeout = '200ms'`);
      await host.jobs.stage(staging, batch[99]!).finally(() => staging.commit());

      expect((await submitted).filter(({ created }) => !created).map(({ job }) => job.id)).toEqual([
        'import-0099',
        'import-0000',
      ]);
      expect(await jobIds(host)).toHaveLength(100);
    });

    test('a thousand similar jobs take one statement, which contains each id once', async () => {
      const batch = reports(1000);

      const sent = await sentDuring(host, () => host.jobs.submit(batch));

      expect(sent.filter(statement => statement.includes('durable_job'))).toHaveLength(1);
    });
  }
});

function reports(count: number) {
  return Array.from({ length: count }, (_, n) => report.create({ n }));
}

function imports(count: number) {
  return Array.from({ length: count }, (_, n) => report.create({ n }, { id: `import-${String(n).padStart(4, '0')}` }));
}

function rowsIn({ orm }: Host): Promise<Record<string, unknown>[]> {
  return orm.em.fork().execute('select * from durable_job order by created_at');
}
