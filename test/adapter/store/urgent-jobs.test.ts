// The clock stands still, so cached lanes never expire.
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { QueueClaimRequest } from '../../../src/core/contracts/store.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { latch } from '../../executor/support/latch.ts';
import { aClaim, anExecutor, aSubmission, buildReport, sendMail, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { StatementLog } from './statement-log.ts';

const backlog = (queue = 'a') => Array.from({ length: 6 }, (_, n) => aSubmission({ id: `${queue}${n}`, queue }));
const urgent = (id: string, queue = 'a') => aSubmission({ id, queue, priority: 5 });

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);
  let executorId: string;
  let unsubscribe: () => Promise<void>;

  beforeEach(async () => {
    const executor = anExecutor();
    executorId = executor.id;
    await on.store.register(executor);
    await on.orm.em.fork().execute('delete from durable_job_queue');
    unsubscribe = on.store.subscribe(() => {});
  });
  afterEach(() => unsubscribe());

  async function claim(overrides: Partial<QueueClaimRequest> = {}) {
    let ids: string[] = [];
    const statements = await log.of(async () => {
      const { attempts } = await on.store.claim({ ...aClaim({ executorId, limit: 1 }), ...overrides });
      ids = attempts.map(({ id }) => id);
    });

    return { ids, hasPolled: statements.some(statement => statement.includes('with recursive')) };
  }

  test.each(['a', 'other'])(
    'an urgent job of the queue %s is next without a poll, and the backlog follows',
    async queue => {
      await on.jobs.submit(backlog());
      await claim();
      await on.jobs.submit(urgent('urgent', queue));

      expect(await claim()).toEqual({ ids: ['urgent'], hasPolled: false });
      expect(await claim({ limit: 2 })).toEqual({ ids: ['a1', 'a2'], hasPolled: false });
    },
  );

  test('a job between two cached priorities starts between them', async () => {
    await on.jobs.submit([...backlog(), ...['x', 'y'].map(id => aSubmission({ id, queue: 'a', priority: 9 }))]);
    await claim();
    await on.jobs.submit(urgent('urgent'));

    expect([(await claim()).ids, (await claim()).ids, (await claim()).ids]).toEqual([['y'], ['urgent'], ['a0']]);
  });

  test('an urgent job is next although it was due before the first job of its cached lane', async () => {
    await on.jobs.submit([...backlog(), urgent('first')]);
    await claim();
    await on.jobs.submit(aSubmission({ id: 'older', queue: 'a', priority: 5, notBefore: new Date('2029-01-01') }));

    expect((await claim()).ids).toEqual(['older']);
  });

  if (driver !== 'sqlite') {
    test('an urgent job that commits while a claim waits for a lock is next after that claim', async () => {
      await on.jobs.queues.limit('a', 9);
      await on.jobs.submit(backlog());
      await claim();
      const em = on.orm.em.fork();
      await em.begin();
      await em.execute(`select 1 from durable_job_queue where name = 'a' for update`);
      const waiting = claim();
      await on.jobs.submit(urgent('urgent', 'other'));
      await em.commit();

      expect([(await waiting).ids, (await claim()).ids]).toEqual([['a1'], ['urgent']]);
    });
  }

  test('an urgent job is next in a queue with its own slots', async () => {
    const request = { queues: ['a', 'b'], limit: 2, slotsByQueue: new Map(Object.entries({ a: 1, b: 1 })) };
    await on.jobs.submit([...backlog('a'), ...backlog('b')]);
    await claim(request);
    await on.jobs.submit(urgent('urgent', 'b'));

    expect(await claim(request)).toEqual({ ids: ['a1', 'urgent'], hasPolled: false });
  });

  test('an urgent job of a queue with a concurrency limit is next', async () => {
    await on.jobs.queues.limit('limited', 1);
    await on.jobs.submit(backlog());
    await claim();
    await on.jobs.submit([urgent('first', 'limited'), urgent('second', 'limited')]);

    expect([(await claim()).ids, (await claim()).ids]).toEqual([['first'], ['a1']]);
  });

  test('an urgent job with a limit key is next, also after its cached lane has run empty', async () => {
    const limit = { key: (key: string) => key, concurrency: 1 };
    const keyed = defineJob<string>()({ name: 'keyed', priority: 5, limit });
    const request = {
      definitions: [
        sendMail,
        { name: keyed.name, version: keyed.version, limit: { concurrency: 1, rate: null, ordered: false } },
      ],
    };
    await on.jobs.submit([...backlog(), keyed.create('x', { id: 'first' })]);
    expect([(await claim(request)).ids, (await claim(request)).ids]).toEqual([['first'], ['a0']]);

    await on.jobs.submit(keyed.create('y', { id: 'second' }));

    expect((await claim(request)).ids).toEqual(['second']);
  });

  test('urgent jobs of a paused queue, another queue or another definition stay queued, and cause no poll', async () => {
    const request = { queues: ['a', 'paused'], definitions: [sendMail] };
    await on.jobs.queues.pause('paused');
    await on.jobs.submit(backlog());
    await claim(request);
    const report = aSubmission({ queue: 'a', priority: 5, definition: buildReport });
    await on.jobs.submit([urgent('paused', 'paused'), urgent('unserved', 'other'), report]);

    expect(await claim(request)).toEqual({ ids: ['a1'], hasPolled: false });
  });

  test.each(['stages it', 'is its parent'])('an urgent job gets the slot of a job that %s', async cause => {
    const [quick, long, next] = ['quick', 'long', 'next'].map(name => defineJob<null>()({ name }));
    const started: string[] = [];
    const { opened, open } = latch();
    const parent = quick!.create(null);
    await on.jobs.submit([parent, long!.create(null)]);
    if (cause === 'is its parent') await on.jobs.submit(next!.create(null, { priority: 5, after: [parent] }));
    const executor = on.jobs.executor({
      concurrency: 1,
      handlers: [
        on.jobs.handler(quick!, job =>
          job.transactional(async em => {
            if (cause === 'stages it') await on.jobs.stage(em, next!.create(null, { priority: 5 }));
          }),
        ),
        ...[long!, next!].map(each => on.jobs.handler(each, () => void (started.push(each.name) === 2 && open()))),
      ],
    });

    await executor.start();
    await opened;
    await executor.stop();

    expect(started).toEqual(['next', 'long']);
  });
});
