// The clock stands still, so an attempt is long only where a test advances it.
import { afterEach, describe, expect, test } from '@jest/globals';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { Jobs } from '../../../src/jobs.ts';
import { latch } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { entities } from '../../executor/support/world.ts';
import { eventually } from '../processes/support/wait.ts';
import { ManualClock } from '../../support/builders.ts';
import { createOrm, dropOrm, forEachDriver, type Driver } from '../../support/orm.ts';

type Hook = () => unknown;
interface Hooks {
  before?: Hook;
  inTransaction?: Hook;
  beforeCommit?: Hook;
  afterCommit?: Hook;
}

const definitionOf = (name: string) => defineJob<{ hooks: number }>()({ name });
const [receipt, report] = [definitionOf('receipt'), definitionOf('report')];
const cleanups: Array<() => unknown> = [];
const times = <T>(length: number, make: (index: number) => T) => Array.from({ length }, (_, index) => make(index));

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** An application with the default pool that has consumed a message, so that its budget is divided. */
async function open(driver: Driver) {
  const orm = await createOrm(driver, entities, { pool: { min: 0, max: 10 } });
  cleanups.push(() => dropOrm(orm));
  const [clock, log] = [new ManualClock(), new Log()];
  // Messages wait for a connection while a whole backlog runs, which takes long on a busy machine.
  const jobs = new Jobs({ orm, clock, logger: log, notifications: false, connectionTimeout: '2m' });
  const allHooks: Hooks[] = [];
  const seen = { handlers: 0, mostHandlers: 0, released: 0 };
  jobs.events.subscribe(({ event }) => void (seen.released += Number(event === 'attempt_released')));
  let sent = 0;
  const consume = (work: () => Promise<void>) =>
    jobs.unitOfWork.consume({ id: `m-${sent++}`, name: 'order.paid', version: '1', content: '{}' }, 'billing', work);
  await consume(async () => {});

  const handlers = [receipt, report].map(definition =>
    jobs.handler(definition, async job => {
      const { before, inTransaction, beforeCommit, afterCommit } = allHooks[job.payload.hooks]!;
      seen.mostHandlers = Math.max(seen.mostHandlers, ++seen.handlers);
      await before?.();
      await job.transactional(async em => {
        await inTransaction?.();
        em.getEventManager().registerSubscriber({ beforeTransactionCommit: async () => void (await beforeCommit?.()) });
      });
      await afterCommit?.();
      seen.handlers--;
    }),
  );
  const count = async (state: 'queued' | 'running') => (await jobs.admin.counts({ states: [state] })).total;
  const gates: Array<() => void> = [];

  return {
    ...{ orm, jobs, clock, log, seen, consume, count },

    /** A hook that counts its callers, and holds them until the test opens it. */
    gate() {
      const { opened, open } = latch();
      const gate = { open, waiting: 0, hold: () => (gate.waiting++, opened) };
      gates.push(open);
      return gate;
    },

    async start(options: { concurrency?: number } = {}) {
      const executor = jobs.executor({ handlers, ...options });
      cleanups.push(() => (gates.forEach(open => open()), executor.stop()));
      await executor.start();
      return executor;
    },

    submit(definition: typeof receipt, length: number, hooks: Hooks = {}, priority = 0) {
      const payload = { hooks: allHooks.push(hooks) - 1 };
      return jobs.submit(times(length, () => definition.create(payload, { priority })));
    },

    drained: () => eventually(async () => (await count('queued')) + (await count('running')) + seen.handlers === 0),

    /** The query gives surplus jobs the time to start. */
    async expectRunning(gate: { waiting: number }, expected: number) {
      await eventually(() => gate.waiting >= expected);
      expect([await count('running'), gate.waiting]).toEqual([expected, expected]);
    },

    async expectOneAttemptEach() {
      const rows = await orm.em.fork().execute('select distinct state, attempt_count from durable_job');
      expect([rows, log.troubles]).toEqual([[{ state: 'succeeded', attempt_count: 1 }], []]);
    },
  };
}

forEachDriver(driver => {
  if (driver === 'sqlite') return;

  describe("the callbacks' quarter of the connection budget", () => {
    test('short jobs borrow all but one connection of it, and messages get them back as those jobs end', async () => {
      const app = await open(driver);
      const [first, later, callbacks] = times(3, app.gate);
      await app.submit(receipt, 20, {}, 2);
      await app.submit(receipt, 7, { before: first!.hold }, 1);
      await app.submit(receipt, 20, { before: later!.hold });
      await app.start();
      await app.expectRunning(first!, 7);

      const burst = times(10, () => app.consume(callbacks!.hold));
      await eventually(() => callbacks!.waiting === 1);
      first!.open();

      await eventually(() => callbacks!.waiting === 6);
      await app.expectRunning(later!, 2);
      callbacks!.open();
      await Promise.all(burst);
    });

    test('borrowers, a message and a request can each hold a transaction, and read through a second connection', async () => {
      const app = await open(driver);
      const gate = app.gate();
      const holdAndRead = async () => void [await gate.hold(), await app.orm.em.fork().execute('select 1')];
      await app.submit(receipt, 20, {}, 1);
      await app.submit(receipt, 8, { inTransaction: holdAndRead });
      await app.start();
      await app.expectRunning(gate, 7);

      const others = [app.consume(holdAndRead), app.orm.em.fork().transactional(holdAndRead)];
      await eventually(() => gate.waiting === 9);
      gate.open();

      await Promise.all(others);
      await app.drained();
      await app.expectOneAttemptEach();
    });

    test('a burst of messages gets its share beside a backlog of short jobs, which keeps moving', async () => {
      const app = await open(driver);
      const callbacks = app.gate();
      await app.submit(receipt, 600);
      await app.start();
      await eventually(async () => (await app.count('queued')) < 550);

      const burst = times(10, () => app.consume(callbacks.hold));
      await eventually(() => callbacks.waiting === 6);

      expect(await app.count('queued')).toBeGreaterThan(0);
      await app.drained();
      callbacks.open();
      await Promise.all(burst);
      await app.expectOneAttemptEach();
    });

    test('long jobs that follow short ones leave it to messages', async () => {
      const app = await open(driver);
      const [long, callbacks] = times(2, app.gate);
      await app.submit(receipt, 100, {}, 1);
      await app.submit(report, 20, { before: long!.hold });
      await app.start();

      await eventually(() => long!.waiting >= 6 && app.seen.handlers === long!.waiting);
      await app.expectRunning(long!, 6);
      const burst = times(10, () => app.consume(callbacks!.hold));

      await eventually(() => callbacks!.waiting === 2);
      callbacks!.open();
      await Promise.all(burst);
    });

    test('a definition stops borrowing after a long attempt', async () => {
      const app = await open(driver);
      const gate = app.gate();
      await app.start();
      await app.submit(receipt, 20);
      await app.drained();
      await app.submit(receipt, 1, { before: () => app.clock.advance(300) });
      await app.drained();

      await app.submit(receipt, 10, { before: gate.hold });

      await app.expectRunning(gate, 6);
    });

    test('attempts that outlast their prediction let no further job borrow', async () => {
      const app = await open(driver);
      const gate = app.gate();
      await app.start();
      await app.submit(receipt, 20);
      await app.drained();
      await app.submit(receipt, 4, { before: gate.hold });
      await app.expectRunning(gate, 4);
      app.clock.advance(300);

      await app.submit(report, 10, { before: gate.hold });

      await app.expectRunning(gate, 6);
    });
  });

  describe('a claim that overlaps a COMMIT', () => {
    /** Leaves the executor with four jobs that have these hooks, between two backlogs. */
    async function inBacklog(hooks: (app: Awaited<ReturnType<typeof open>>) => Hooks, concurrency = 4) {
      const app = await open(driver);
      await app.submit(receipt, 20, {}, 2);
      await app.submit(receipt, concurrency, hooks(app), 1);
      await app.submit(receipt, 20);

      return { ...app, executor: await app.start({ concurrency }) };
    }

    test.each(['beforeCommit', 'afterCommit'] as const)(
      'returns its jobs without using an attempt if the slots stay taken in %s',
      async hook => {
        let gate!: ReturnType<Awaited<ReturnType<typeof open>>['gate']>;
        const app = await inBacklog(({ gate: make }) => ({ [hook]: (gate = make()).hold }));

        await eventually(() => gate.waiting === 4 && app.seen.released > 0);
        await eventually(async () => (await app.count('running')) === (hook === 'beforeCommit' ? 4 : 0));
        gate.open();

        await app.drained();
        await app.expectOneAttemptEach();
        expect(app.seen.mostHandlers).toBe(4);
      },
    );

    test('is not sent for a definition whose handlers continue after their commit', async () => {
      const app = await open(driver);
      const gate = app.gate();
      await app.submit(receipt, 20, { afterCommit: () => app.count('queued') }, 2);
      await app.submit(receipt, 4, { afterCommit: gate.hold }, 1);
      await app.submit(receipt, 20);
      const executor = await app.start({ concurrency: 4 });
      await eventually(() => gate.waiting === 4);

      const stopped = executor.stop();
      gate.open();
      await stopped;

      expect([await app.count('queued'), app.seen.released]).toEqual([20, 0]);
    });

    test.each(['an ordered key', 'a limit per key', 'a limit of the queue', 'a staged job'] as const)(
      'is not sent if that frees or adds an urgent job, by %s',
      async cause => {
        const app = await open(driver);
        const key = ({ lane }: { lane: number }) => `lane-${lane}`;
        const urgent = defineJob<{ lane: number; left: number }>()({
          name: 'urgent',
          queue: 'urgent',
          ...(cause === 'an ordered key' && { limit: { key, ordered: true } }),
          ...(cause === 'a limit per key' && { limit: { key, concurrency: 1 } }),
        });
        const create = (lane: number, left: number) => urgent.create({ lane, left }, { priority: 9 });
        const isStaged = cause === 'a staged job';
        if (cause === 'a limit of the queue') await app.jobs.queues.limit('urgent', 2);
        await app.jobs.submit(times(isStaged ? 2 : 60, index => create(index % 2, isStaged ? 29 : 0)));
        await app.submit(report, 5);
        let done = 0;
        const handler = app.jobs.handler(urgent, async job => {
          const { lane, left } = job.payload;
          await job.transactional(async em => {
            if (left > 0) await app.jobs.stage(em, create(lane, left - 1));
            // Holds the COMMIT for the round trips of two queries, in which an early claim would be answered.
            const beforeTransactionCommit = async () =>
              void [await em.execute('select 1'), await em.execute('select 1')];
            em.getEventManager().registerSubscriber({ beforeTransactionCommit });
          });
          done++;
        });
        let doneBeforeReport: number | undefined;
        const low = app.jobs.handler(report, async () => void (doneBeforeReport ??= done));
        const executor = app.jobs.executor({ handlers: [handler, low], queues: ['urgent', 'default'], concurrency: 2 });
        cleanups.push(() => executor.stop());

        await executor.start();

        await app.drained();
        expect(doneBeforeReport).toBeGreaterThanOrEqual(30);
      },
    );

    test('is not sent beside a long job', async () => {
      const app = await open(driver);
      const [long, gate] = times(2, app.gate);
      await app.submit(report, 1, { before: long!.hold }, 3);
      await app.submit(receipt, 20, {}, 2);
      await app.submit(receipt, 3, { afterCommit: gate!.hold }, 1);
      await app.submit(receipt, 20);
      const executor = await app.start({ concurrency: 4 });
      await eventually(() => gate!.waiting === 3);

      const stopped = executor.stop();
      [long!, gate!].forEach(each => each.open());
      await stopped;

      expect([await app.count('queued'), app.seen.released]).toEqual([20, 0]);
    });

    test('is not sent with one slot, so a job can pause its queue for the next', async () => {
      const app = await inBacklog(({ jobs }) => ({ afterCommit: () => jobs.queues.pause('default') }), 1);

      await eventually(async () => (await app.jobs.queues.list()).length > 0);
      await app.executor.stop();

      expect([await app.count('queued'), app.seen.released]).toEqual([20, 0]);
    });

    test('leaves no job running or interrupted after a shutdown', async () => {
      const app = await open(driver);
      await app.submit(receipt, 300);

      for (const left of [250, 200, 150, 100]) {
        const executor = await app.start();
        await eventually(async () => (await app.count('queued')) < left);
        await executor.stop();
        expect(await app.count('running')).toBe(0);
      }

      await app.start();
      await app.drained();
      await app.expectOneAttemptEach();
    });
  });
});
