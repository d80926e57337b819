import { beforeEach, expect, test } from '@jest/globals';
import type { ClaimRequest } from '../../../src/core/contracts/job-store.ts';
import type { Submission } from '../../../src/core/job/submission.ts';
import { aClaim, anExecutor, aSubmission, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { dueJobs } from './given.ts';
import { insertMany } from './many-jobs.ts';
import { StatementLog } from './statement-log.ts';

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);
  let executorId: string;
  beforeEach(async () => {
    const executor = anExecutor();
    executorId = executor.id;
    await on.store.register(executor);
  });

  test('a claim reads as many queues as it may need, not all that have due jobs', async () => {
    await dueJobs(on, oneJobEachOf(300));

    const first = await log.of(() => claim4());
    const next = await log.of(() => claim4());

    expect(first[0]).toMatch(/\bwith recursive/);
    expect(queuesIn(first)).toBe(4);
    expect(next[0]).not.toMatch(/\bwith recursive/);
    expect(queuesIn(next)).toBe(8);
  });

  test('exhausted priorities are not read again', async () => {
    await dueJobs(
      on,
      oneJobEachOf(30).map((job, index) => ({ ...job, priority: -index })),
    );

    await claim4();
    const statements = await log.of(() => claim4());

    // The last one claimed may have more of its priority.
    expect(statements.join()).toContain('tenant-003');
    expect(statements.join()).not.toContain('tenant-002');
  });

  test('however many queues a drain goes through, each of its jobs is started once and in order', async () => {
    const jobs = [...oneJobEachOf(250), ...oneJobEachOf(250)];
    await dueJobs(on, jobs);

    const ids: string[] = [];
    for (let claimed = await claim4(); claimed.length > 0; claimed = await claim4()) {
      ids.push(...claimed);
    }

    expect(ids).toEqual(jobs.map(({ id }) => id));
  });

  test('an executor notified of more queues than one claim reads starts the most urgent job first', async () => {
    const jobs = [...oneJobEachOf(250), aSubmission({ queue: 'vip', priority: 1 })];
    await dueJobs(on, jobs);
    const lanes = jobs.map(({ queue, name, version, priority }) => ({ queue, name, version, priority, count: 1 }));

    const { attempts } = await on.store.claim(aClaim({ executorId, lanes, limit: 1 }));

    expect(attempts.map(({ queue }) => queue)).toEqual(['vip']);
  });

  test('claims that reach few of 300 lanes keep using the cached lanes', async () => {
    await insertMany(on.orm, 'deep', 100);
    await insertMany(on.orm, 'later', 300, { queue: `'tenant-' || i`, nextRunAt: '1000 + i' });
    await claim4();

    const statements = await log.of(async () => {
      for (let claims = 0; claims < 20; claims++) await claim4();
    });

    expect(statements.filter(statement => statement.includes('with recursive'))).toEqual([]);
    expect(queuesIn(statements)).toBe(4);
  });

  test.each([1, 4, 25])('claims of %i start the jobs of uneven lanes in order', async limit => {
    const priority = 'case when i % 7 = 0 then i % 3 else 0 end';
    await insertMany(on.orm, 'job', 150, { queue: `'tenant-' || (i * i / 90 % 11)`, priority });

    expect(await drain({ limit })).toEqual(await idsWhere('1 = 1'));
  });

  test('a job starts after the higher priorities that the poll query left out', async () => {
    await insertMany(on.orm, 'job', 120, { priority: 'i' });
    await insertMany(on.orm, 'other', 1, { queue: `'other'` });

    expect(await drain({ limit: 4 })).toEqual(await idsWhere('1 = 1'));
  });

  test('a paused queue with many priorities does not hide the lower priorities of other queues', async () => {
    await insertMany(on.orm, 'paused', 120, { queue: `'paused'`, priority: 'i' });
    await insertMany(on.orm, 'job', 1);
    await on.jobs.queues.pause('paused');

    expect(await claim4()).toEqual(['job-1']);
  });

  test('a limited queue with many priorities leaves the other slots to the lower priorities of other queues', async () => {
    await insertMany(on.orm, 'limited', 120, { queue: `'limited'`, priority: 'i' });
    await insertMany(on.orm, 'job', 10);
    await on.jobs.queues.limit('limited', 1);

    expect(await claim4()).toEqual(['limited-120', 'job-1', 'job-2', 'job-3']);
  });

  test('a due job is found below many priorities whose jobs are due later', async () => {
    await insertMany(on.orm, 'later', 120, { priority: 'i', nextRunAt: '9000000000000000' });
    await insertMany(on.orm, 'job', 1);

    expect(await claim4()).toEqual(['job-1']);
  });

  test.each([
    [['a@1'], null],
    [['a@2', 'e@3'], null],
    [['B@1', 'B@3', 'c@2', 'unused@1'], null],
    [
      ['c@1', 'c@2', 'c@3', 'D@2'],
      ['q2', 'q0', 'unused'],
    ],
  ])('an executor of %j in the queues %j starts exactly those jobs', async (served, queues) => {
    const name = `substr('aBcDe', i % 5 + 1, 1)`;
    await insertMany(on.orm, 'job', 120, { queue: `'q' || (i % 4)`, name, priority: 'i / 60' });
    await on.orm.em.fork().execute(`update durable_job set version = cast(created_at % 3 + 1 as char(1))`);
    const definitions = served.map(each => ({ name: each.split('@')[0]!, version: each.split('@')[1]! }));

    const ids = await drain({ definitions, queues, limit: 10 });

    const inQueues = queues === null ? '' : `and queue in ('${queues.join(`', '`)}')`;
    const isServed = definitions.map(each => `name = '${each.name}' and version = '${each.version}'`).join(' or ');
    expect(ids).toEqual(await idsWhere(`(${isServed}) ${inQueues}`));
    expect(ids).not.toEqual([]);
  });

  test.each([
    ['paused', (queue: string) => on.jobs.queues.pause(queue)],
    ['limited', (queue: string) => on.jobs.queues.limit(queue, 1)],
  ])('a claim of cached lanes passes over a queue that was %s after the poll', async (state, change) => {
    await insertMany(on.orm, 'job', 20, { queue: `'${state}-' || (i % 2)` });
    await claim4();
    await change(`${state}-0`);

    expect(await claim4()).toEqual(['job-5', 'job-7', 'job-9', 'job-11']);
  });

  test('a claim of several lanes passes over jobs that are more suspect than it allows', async () => {
    await insertMany(on.orm, 'job', 20, { queue: `'tenant-' || (i % 2)` });
    await on.orm.em.fork().execute(`update durable_job set failure_reason = 'lease_lapsed' where created_at % 3 > 0`);

    expect(await drain({ limit: 4, maxSuspicion: 'none' })).toEqual(await idsWhere('created_at % 3 = 0'));
  });

  test('a claim that names a queue twice is full and in order', async () => {
    await insertMany(on.orm, 'job', 20);

    const { attempts } = await on.store.claim(aClaim({ executorId, queues: ['default', 'default'], limit: 4 }));

    expect(attempts.map(({ id }) => id)).toEqual(['job-1', 'job-2', 'job-3', 'job-4']);
  });

  test('a poll finds a job that was due before the time that a notification gave', async () => {
    await insertMany(on.orm, 'job', 2);
    const lane = { queue: 'default', name: 'mail.send', version: '1', priority: 0, count: 1, since: 2 };

    const ids = [...(await drain({ lanes: [lane] })), ...(await claim4())];

    expect(ids.sort()).toEqual(['job-1', 'job-2']);
  });

  if (driver === 'postgresql') {
    test('a claim of several lanes locks only the jobs that it starts', async () => {
      await insertMany(on.orm, 'job', 100, { queue: `'tenant-' || (i % 5)` });

      expect(await claim4()).toHaveLength(4);
      expect(await idsWhere(`state = 'queued' and xmax <> 0`)).toEqual([]);
    });

    test('when others hold the first jobs of all lanes, a claim is still full and takes the highest priority', async () => {
      await insertMany(on.orm, 'urgent', 60, { queue: `'tenant-' || (i % 2)`, priority: '1' });
      await insertMany(on.orm, 'job', 10);

      const ids = await whileLocked(`priority = 1 and created_at <= 57 and created_at <> 7`, claim4);

      expect(ids).toEqual(['urgent-7', 'urgent-58', 'urgent-59', 'urgent-60']);
    });

    test('when others hold all priorities that the poll query listed, a claim continues with lower ones', async () => {
      await insertMany(on.orm, 'job', 120, { priority: '-i' });

      const ids = await whileLocked('created_at <= 100', claim4);

      expect(ids).toEqual(['job-101', 'job-102', 'job-103', 'job-104']);
    });

    test.each([
      ['another queue, if the limit leaves room for the claim', 'default', 1000],
      ['the same queue', 'capped', 2],
    ])('unlisted priorities of a limited queue precede lower ones of %s', async (_, queue, limit) => {
      await insertMany(on.orm, 'job', 120, { queue: `'capped'`, priority: '200 - i' });
      await insertMany(on.orm, 'other', 1, { queue: `'${queue}'`, name: `'other'` });
      await on.jobs.queues.limit('capped', limit);
      const definitions = ['mail.send', 'other'].map(name => ({ name, version: '1' }));

      const { attempts } = await whileLocked(`name = 'mail.send' and created_at <= 100`, () =>
        on.store.claim(aClaim({ executorId, definitions, limit: 4 })),
      );

      expect(attempts[0]!.id).toBe('job-101');
    });

    test('when the first jobs are locked, a claim continues with the following queues', async () => {
      const jobs = oneJobEachOf(40);
      await dueJobs(on, jobs);

      const ids = await whileLocked(`queue < 'tenant-030'`, claim4);

      expect(ids).toEqual(jobs.slice(30, 34).map(({ id }) => id));
    });
  }

  async function whileLocked<Result>(condition: string, call: () => Promise<Result>): Promise<Result> {
    const em = on.orm.em.fork();
    await em.begin();
    try {
      await em.execute(`select 1 from durable_job where ${condition} for update`);
      return await call();
    } finally {
      await em.rollback();
    }
  }

  async function drain(request: Partial<ClaimRequest>): Promise<string[]> {
    const { attempts } = await on.store.claim(aClaim({ executorId, ...request }));
    return attempts.length === 0 ? [] : [...attempts.map(({ id }) => id), ...(await drain(request))];
  }

  /** In claim order. */
  async function idsWhere(condition: string): Promise<string[]> {
    const query = `select id from durable_job where ${condition} order by priority desc, next_run_at, created_at`;
    return (await on.orm.em.fork().execute(query, [], 'all')).map(({ id }) => id as string);
  }

  async function claim4(): Promise<string[]> {
    return (await on.store.claim(aClaim({ executorId, limit: 4 }))).attempts.map(({ id }) => id);
  }
});

function oneJobEachOf(queues: number): Submission[] {
  return Array.from({ length: queues }, (_, index) =>
    aSubmission({ queue: `tenant-${String(index).padStart(3, '0')}` }),
  );
}

function queuesIn(statements: readonly string[]): number {
  return new Set(statements.join().match(/tenant-\d+/g)).size;
}
