import { beforeEach, expect, test } from '@jest/globals';
import type { ClaimRequest } from '../../../src/core/contracts/job-store.ts';
import type { QueueClaimRequest } from '../../../src/core/contracts/store.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { aClaim, anExecutor, aSubmission, buildReport, sendMail, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { insertMany } from './many-jobs.ts';
import { StatementLog } from './statement-log.ts';

const jobsIn = (queue: string, count: number) =>
  Array.from({ length: count }, (_, n) =>
    aSubmission({ id: `${queue}${n}`, queue, definition: n % 3 === 0 ? sendMail : buildReport }),
  );

forEachDriver(driver => {
  const log = new StatementLog();
  const on = useJobs(driver, log.options);
  /** A new one for each test, because the store caches lanes per executor. */
  let executorId: string;
  beforeEach(async () => {
    const executor = anExecutor();
    executorId = executor.id;
    await on.store.register(executor);
    await on.orm.em.fork().execute('delete from durable_job_queue');
  });

  /** Claims with the free slots of each queue, in that order. */
  async function claim(slots: Record<string, number>, overrides: Partial<ClaimRequest> = {}) {
    const request: QueueClaimRequest = {
      ...aClaim({ executorId, queues: Object.keys(slots), definitions: [sendMail, buildReport], ...overrides }),
      slotsByQueue: new Map(Object.entries(slots)),
    };
    let result = { ids: [] as string[], nextDueAt: null as number | null };
    const statements = await log.of(async () => {
      const { attempts, nextDueAt } = await on.store.claim(request);
      result = { ids: attempts.map(({ id }) => id), nextDueAt };
    });

    return { ...result, statements, hasPolled: statements.some(statement => statement.includes('with recursive')) };
  }

  test('one claim fills the slots of each queue, by priority within the queue, and writes the attempts once', async () => {
    await on.jobs.submit([...jobsIn('a', 9), ...jobsIn('b', 9), ...jobsIn('c', 1)]);
    await on.jobs.submit(aSubmission({ id: 'urgent', queue: 'b', priority: 1 }));

    const { ids, statements } = await claim({ a: 1, idle: 5, b: 4, c: 2 });

    expect(ids).toEqual(['a0', 'urgent', 'b0', 'b1', 'b2', 'c0']);
    expect(statements.filter(statement => /insert into \S*durable_job_attempt/.test(statement))).toHaveLength(1);
    expect(await on.jobs.admin.counts({ states: ['running'] })).toMatchObject({ total: 6 });
  });

  test("the claim's limit goes to the first queues", async () => {
    await on.jobs.submit([...jobsIn('a', 9), ...jobsIn('b', 9), ...jobsIn('c', 9)]);

    expect((await claim({ c: 2, b: 2, a: 2 }, { limit: 3 })).ids).toEqual(['c0', 'c1', 'b0']);
    expect(await claim({ a: 2, c: 2, b: 2 }, { limit: 2 })).toMatchObject({
      ids: ['a0', 'a1'],
      nextDueAt: on.clock.now(),
      hasPolled: false,
    });
  });

  test('claims share one poll for 50 ms, and a job with a higher priority is next after that', async () => {
    await on.jobs.submit([...jobsIn('a', 9), ...jobsIn('b', 9)]);

    expect(await claim({ a: 2, b: 1 })).toMatchObject({ ids: ['a0', 'a1', 'b0'], hasPolled: true });
    await on.jobs.submit(aSubmission({ id: 'urgent', queue: 'b', priority: 1 }));
    expect(await claim({ b: 1 })).toMatchObject({ ids: ['b1'], hasPolled: false });
    on.clock.advance(49);
    expect(await claim({ a: 2, b: 1 })).toMatchObject({ ids: ['a2', 'a3', 'b2'], hasPolled: false });
    on.clock.advance(1);
    expect(await claim({ b: 2, a: 1 })).toMatchObject({ ids: ['urgent', 'b3', 'a4'], hasPolled: true });
  });

  test('claims that share a poll keep the order of a queue with more definitions than slots', async () => {
    const definitions = ['p', 'q', 'r', 's', 't'].map(name => defineJob<null>()({ name }));
    const order = [0, 1, 0, 0, 2, 3, 1, 4, 4, 2];
    for (const [n, index] of order.entries()) {
      await on.jobs.submit(['a', 'b'].map(queue => definitions[index]!.create(null, { queue, id: `${queue}${n}` })));
      on.clock.advance(1);
    }

    for (let n = 0; n < order.length; n += 2) {
      expect(await claim({ a: 2, b: 2 }, { definitions })).toMatchObject({
        ids: [`a${n}`, `a${n + 1}`, `b${n}`, `b${n + 1}`],
        hasPolled: n === 0,
      });
    }
  });

  test('a job that arrives in an idle queue after the poll starts when the cache expires', async () => {
    await on.jobs.submit(jobsIn('a', 9));
    await claim({ a: 2, idle: 2 });
    await on.jobs.submit(jobsIn('idle', 1));

    expect(await claim({ idle: 2, a: 2 })).toMatchObject({ ids: ['a2', 'a3'], nextDueAt: on.clock.now() + 50_000 });
    on.clock.advance(50);
    expect(await claim({ idle: 2, a: 2 })).toMatchObject({ ids: ['idle0', 'a4', 'a5'] });
  });

  test('a job that the poll saw scheduled starts when it is due', async () => {
    const nextDueAt = on.clock.now() + 10_000;
    await on.jobs.submit([
      ...jobsIn('a', 9),
      sendMail.create({}, { id: 'later', queue: 'b', notBefore: new Date(nextDueAt / 1000) }),
    ]);

    expect(await claim({ a: 1, b: 1 })).toMatchObject({ ids: ['a0'], nextDueAt });
    expect(await claim({ a: 1, b: 1 })).toMatchObject({ ids: ['a1'], nextDueAt });
    on.clock.advance(10);
    expect(await claim({ a: 1, b: 1 })).toMatchObject({ ids: ['a2', 'later'] });
  });

  test('a queue that the poll left out, or that has run dry, causes a poll', async () => {
    await on.jobs.submit([...jobsIn('a', 3), ...jobsIn('b', 9), ...jobsIn('c', 2)]);
    await claim({ a: 2, b: 1 });

    expect(await claim({ c: 2, b: 1 })).toMatchObject({ ids: ['c0', 'c1', 'b1'], hasPolled: true });
    expect(await claim({ a: 2, b: 1 })).toMatchObject({ ids: ['a2', 'b2'], hasPolled: false });
    expect(await claim({ b: 1, a: 2 })).toMatchObject({ ids: ['b3'], hasPolled: true });
    expect(await claim({ c: 2, b: 1 })).toMatchObject({ ids: ['b4'], hasPolled: false });
  });

  test('a pause, a new concurrency limit and fewer definitions take effect at once', async () => {
    await on.jobs.submit([...jobsIn('a', 9), ...jobsIn('b', 9), ...jobsIn('c', 9)]);
    await claim({ a: 2, b: 2, c: 2 });

    expect((await claim({ c: 2, b: 1 }, { definitions: [sendMail] })).ids).toEqual(['c3', 'c6', 'b3']);
    await on.jobs.queues.pause('b', { actor: 'ann' });
    await on.jobs.queues.limit('a', 3, { actor: 'ann' });
    expect((await claim({ b: 2, a: 2, c: 1 }, { definitions: [buildReport] })).ids).toEqual(['a2']);
  });

  test('a queue that is paused or limited after the poll yields nothing to a shared claim', async () => {
    await on.jobs.submit([...jobsIn('a', 9), ...jobsIn('b', 9), ...jobsIn('c', 9)]);
    await claim({ a: 2, b: 2, c: 2 });
    await on.jobs.queues.pause('b', { actor: 'ann' });
    await on.jobs.queues.limit('a', 2, { actor: 'ann' });

    expect(await claim({ a: 2, b: 2, c: 2 })).toMatchObject({ ids: ['c2', 'c3'], hasPolled: false });
  });

  test('a queue with a concurrency limit or limit keys is claimed alone, in its turn', async () => {
    const keyed = defineJob<null>()({ name: 'keyed', limit: { key: () => 'one', concurrency: 1 } });
    const limit = { concurrency: 1, rate: null, ordered: false };
    const request = {
      definitions: [sendMail, buildReport, { name: 'keyed', version: '1', limit }],
    };
    await on.jobs.queues.limit('capped', 1, { actor: 'ann' });
    await on.jobs.submit([...jobsIn('a', 9), ...jobsIn('b', 9), ...jobsIn('capped', 9)]);
    await on.jobs.submit(['k0', 'k1'].map(id => keyed.create(null, { id, queue: 'keyed' })));

    expect((await claim({ a: 1, capped: 2, keyed: 2, b: 1 }, request)).ids).toEqual(['a0']);
    expect((await claim({ capped: 2, keyed: 2, b: 1, a: 1 }, request)).ids).toEqual(['capped0']);
    expect((await claim({ keyed: 2, b: 1, a: 1, capped: 1 }, request)).ids).toEqual(['k0']);
    expect((await claim({ keyed: 1, b: 1, capped: 1, a: 1 }, request)).ids).toEqual(['b0', 'a1']);
  });

  test('queues with more lanes than fit one statement are claimed in turn', async () => {
    const definitions = Array.from({ length: 150 }, (_, n) => ({ name: `work-${n}`, version: '1' }));
    for (const queue of ['a', 'b']) {
      await insertMany(on.orm, queue, 150, { queue: `'${queue}'`, name: `'work-' || (i % 150)` });
    }

    expect((await claim({ a: 2, b: 2 }, { definitions })).ids.map(id => id[0])).toEqual(['a', 'a']);
    expect((await claim({ b: 2, a: 2 }, { definitions })).ids.map(id => id[0])).toEqual(['b', 'b', 'a', 'a']);
  });

  if (driver !== 'sqlite') {
    /** Runs `work` while another transaction locks a job. */
    async function whileLocked(id: string, work: () => Promise<void>) {
      await on.orm.em.fork().transactional(async em => {
        const [job] = await em.execute('select scope_hash from durable_job where id = ?', [id]);
        await em.execute('select 1 from durable_job where scope_hash = ? and id = ? for update', [job!.scope_hash, id]);
        await work();
      });
    }

    test("a locked job doesn't hold up the other definitions of its queue", async () => {
      await on.jobs.submit([...jobsIn('a', 2), ...jobsIn('b', 2)]);

      await whileLocked('a0', async () => expect((await claim({ a: 1, b: 1 })).ids).toEqual(['a1', 'b0']));
    });

    test("a queue with a concurrency limit doesn't starve behind one whose job stays locked", async () => {
      await on.jobs.queues.limit('capped', 1, { actor: 'ann' });
      await on.jobs.submit([...jobsIn('a', 1), ...jobsIn('capped', 1), ...jobsIn('b', 9)]);

      await whileLocked('a0', async () => expect((await claim({ a: 1, capped: 1, b: 1 })).ids).toEqual(['capped0']));
    });
  }
});
