import pg from 'pg';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { Settlement } from '../../src/core/contracts/attempt.ts';
import { dbNameOf, forEachDriver, isMysql, postgresUrl } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { aborted, latch, turns } from './support/latch.ts';
import { World } from './support/world.ts';

const work = defineJob<object>()({ name: 'work' });

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver)));
  afterEach(() => world.close());

  test('failed claims are retried with backoff, and the first failure and the recovery are logged', async () => {
    const ran = latch();
    const times: number[] = [];
    await world.jobs.submit(work.create({}, { id: 'a' }));
    const executor = world.executor(
      [world.jobs.handler(work, async () => ran.open())],
      { pollInterval: '5m' },
      {
        claim: call => {
          times.push(performance.now());
          return times.length < 4 ? Promise.reject(new Error('no database')) : call();
        },
      },
    );

    await executor.start();
    await ran.opened;
    await executor.stop();

    expect(world.log.of('claim_failed')).toHaveLength(1);
    expect(world.log.of('claim_recovered')).toHaveLength(1);
    const delays = times.slice(1).map((time, index) => time - times[index]!);
    // A timer may be late, and early by its rounding.
    expect(delays.slice(0, 3).map((ms, index) => ms > [49, 99, 199][index]!)).toEqual([true, true, true]);
  });

  if (driver === 'postgresql') {
    // The check has no Citus, so a trigger raises the messages with which Citus 13.2.2 rejects a claim.
    test.each([
      ['cannot perform distributed planning for the given modification', true],
      ['could not create distributed plan', true],
      ['recursive CTEs are only supported when they contain a filter on the distribution column', true],
      ['another feature is not supported', false],
    ])('a claim that fails with "%s" names the fix for Citus: %s', async (message, isCitus) => {
      await world.jobs.submit(work.create({}));
      await world.orm.em.fork().execute(
        `create function refuse_claim() returns trigger language plpgsql as
         $$ begin raise feature_not_supported using message = '${message}', detail = 'a detail'; end $$;
         create trigger refuse_claim before update on durable_job for each row execute function refuse_claim()`,
      );

      await world.executor([world.jobs.handler(work, async () => {})]).start();
      await until(() => world.log.of('claim_failed').length > 0);
      await world.orm.em.fork().execute('drop function refuse_claim cascade');

      const error = world.log.of('claim_failed')[0]!.error as Error;
      expect(error).toMatchObject({ code: '0A000', message: expect.stringContaining(message) });
      for (const text of [error.message, error.stack!]) {
        expect(text.match(/undistribute_table/g) ?? []).toHaveLength(isCitus ? 1 : 0);
      }
    });
  }

  test('the jobs of a claim whose response was lost are released and run', async () => {
    const attempts: number[] = [];
    const ran = latch();
    let answersLost = 0;
    await world.jobs.submit(work.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(work, async job => {
          attempts.push(job.attempt);
          ran.open();
        }),
      ],
      { pollInterval: '5m' },
      {
        claim: async call => {
          const answer = await call();
          if (answersLost++ === 0) throw new Error('the connection is gone');
          return answer;
        },
      },
    );

    await executor.start();
    await ran.opened;
    await executor.stop();

    expect(attempts).toEqual([1]);
    expect(await world.job('a')).toMatchObject({ state: 'succeeded', attemptCount: 1 });
  });

  test('a lost claim response does not take a job from a running handler', async () => {
    const [first, second, gate] = [latch(), latch(), latch()];
    const released: string[] = [];
    let claims = 0;
    await world.jobs.submit(work.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(work, async job => {
          (job.id === 'a' ? first : second).open();
          await gate.opened;
        }),
      ],
      { pollInterval: '5m' },
      {
        claim: async call => {
          const answer = await call();
          if (answer.attempts.some(({ id }) => id === 'b') && claims++ === 0) throw new Error('the connection is gone');
          return answer;
        },
        release: (call, attempts) => (released.push(...attempts.map(({ id }) => id)), call()),
      },
    );
    await executor.start();
    await first.opened;
    await world.jobs.submit(work.create({}, { id: 'b' }));
    await second.opened;
    gate.open();
    await executor.stop();

    expect(released).toEqual(['b']);
    expect((await world.job('a')).state).toBe('succeeded');
    expect((await world.job('b')).state).toBe('succeeded');
  });

  test.each([
    ['before the executor has registered anew', false],
    ['when the executor has registered anew', true],
  ])(
    'a lost claim response releases no attempt that started under a lease that has since been lost, %s',
    async (_, isAnew) => {
      const [began, seen, looked, maintained, mayRetire, registered] = [latch(), latch(), latch(), latch(), latch(), latch()]; // prettier-ignore
      const released: string[] = [];
      let [registrations, claims] = [0, 0];
      if (isAnew) mayRetire.open();
      await world.jobs.submit(work.create({}, { id: 'a' }));
      const executor = world.executor(
        [
          world.jobs.handler(work, async job => {
            began.open();
            await aborted(job.signal);
          }),
        ],
        {
          lease: '10m',
          pollInterval: '20ms',
          progressInterval: '20ms',
          renewEvery: '20ms',
          maintenanceInterval: '10m',
        },
        {
          claim: call => (claims++ === 0 ? call() : Promise.reject(new Error('no database'))),
          running: async call => {
            const held = await call();
            if (held.length > 0) {
              seen.open();
              await world.log.until('late_result');
              if (isAnew) await registered.opened;
              await turns(2);
              looked.open();
            }
            return held;
          },
          release: (call, attempts) => (released.push(...attempts.map(({ id }) => id)), call()),
          // By then the first maintenance run has finished its recovery.
          prune: call => (maintained.open(), call()),
          retire: async call => {
            await mayRetire.opened;
            await call();
          },
          register: async call => {
            await call();
            if (++registrations === 2) registered.open();
          },
        },
      );
      await executor.start();
      await began.opened;
      await seen.opened;
      await maintained.opened;
      await world.orm.em.fork().execute(`update durable_executor set state = 'lapsed'`);
      await world.log.until('late_result');
      const claimsThen = claims;
      await looked.opened;
      // Without a lease it doesn't ask the store.
      await (isAnew ? until(() => claims > claimsThen) : turns(2));

      expect(released).toEqual([]);
      expect(await world.job('a')).toMatchObject({ state: 'running', attemptCount: 1 });
      await world.jobs.store.recoverLapsed(10);
      expect(await world.job('a')).toMatchObject({ state: 'interrupted', attemptCount: 1 });
      mayRetire.open();
      await executor.stop();
    },
  );

  test('simultaneous outcomes are written in batches', async () => {
    const groups: number[] = [];
    const gate = latch();
    let running = 0;
    await world.jobs.submit(Array.from({ length: 8 }, () => work.create({})));
    const executor = world.executor(
      [
        world.jobs.handler(work, async () => {
          running++;
          await gate.opened;
        }),
      ],
      { concurrency: 8 },
      { settle: (call, settlements) => (groups.push(settlements.length), call()) },
    );
    await executor.start();
    await until(() => running === 8);
    gate.open();
    await executor.stop();

    expect(groups).toEqual([8]);
  });

  test('an outcome that the database rejects does not fail its batch, and is written once it is accepted', async () => {
    const gate = latch();
    let running = 0;
    await world.jobs.submit(['a', 'b', 'c', 'poison'].map(id => work.create({}, { id })));
    await refuse(world, 'poison');
    const executor = world.executor([
      world.jobs.handler(work, async () => {
        running++;
        await gate.opened;
      }),
    ]);
    await executor.start();
    await until(() => running === 4);
    gate.open();

    for (const id of ['a', 'b', 'c']) {
      await until(async () => (await world.job(id)).state === 'succeeded');
    }
    await world.log.until('settle_failed');
    expect((await world.job('poison')).state).toBe('running');
    await refuse(world, 'nothing');
    await until(async () => (await world.job('poison')).state === 'succeeded');
    await executor.stop();

    expect(world.log.of('settle_failed')).toMatchObject([{ id: 'poison', attempt: 1 }]);
    expect(world.log.of('settle_recovered')).toMatchObject([{ id: 'poison', attempt: 1 }]);
  });

  test('outcome writes that fail together are logged once, and a failure after a success is logged again', async () => {
    const gate = latch();
    let running = 0;
    let isAway = true;
    const ids = ['a', 'b', 'c', 'poison'];
    await world.jobs.submit(ids.map(id => work.create({}, { id })));
    await refuse(world, 'poison');
    const failed: string[] = [];
    const executor = world.executor(
      [
        world.jobs.handler(work, async () => {
          running++;
          await gate.opened;
        }),
      ],
      {},
      {
        settle: (call, settlements) => {
          if (!isAway) return call();
          if (settlements.length === 1) failed.push(settlements[0]!.id);
          return Promise.reject(new Error('no database'));
        },
      },
    );
    await executor.start();
    await until(() => running === 4);
    gate.open();
    await until(() => ids.every(id => failed.filter(each => each === id).length > 1));
    const first = world.log.of('settle_failed').map(({ id }) => id);
    isAway = false;
    await until(() => world.log.of('settle_failed').some(({ id }) => id === 'poison'));
    await refuse(world, 'nothing');
    await until(async () => (await world.job('poison')).state === 'succeeded');
    await executor.stop();

    expect(first).toHaveLength(1);
    const told = (event: string) => world.log.of(event).map(({ id }) => id);
    expect(told('settle_failed')).toEqual([...new Set([...first, 'poison'])]);
    expect(told('settle_recovered').sort()).toEqual(told('settle_failed').sort());
  });

  test('an outcome that cannot be written before the shutdown deadline is recovered at the next start', async () => {
    const ran = latch();
    let tries = 0;
    await world.jobs.submit(work.create({}, { id: 'a', onInterrupt: 'requeue' }));
    const handlers = [world.jobs.handler(work, async () => ran.open())];
    const options = { drainTimeout: 150, abortGrace: 0 };
    const executor = world.executor(handlers, options, {
      settle: () => {
        tries++;
        return Promise.reject(new Error('no database'));
      },
    });
    await executor.start();
    await ran.opened;
    await world.log.until('settle_failed');

    await executor.stop();
    const triesThen = tries;
    expect(tries).toBeGreaterThan(1);
    expect(world.log.of('settle_given_up')).toMatchObject([{ id: 'a', outcome: 'succeeded' }]);
    expect(world.log.of('executor_stopped')).toMatchObject([{ unsettled: 1 }]);
    expect((await world.job('a')).state).toBe('running');

    const next = world.executor(handlers, options);
    await next.start();
    await until(async () => (await world.job('a')).state === 'succeeded');
    expect(tries).toBe(triesThen);
  });

  test('a stop stores a rejected outcome even without a grace period', async () => {
    const ran = latch();
    let isBack = false;
    await world.jobs.submit(work.create({}, { id: 'a' }));
    const executor = world.executor(
      [world.jobs.handler(work, async () => ran.open())],
      { drainTimeout: 0, abortGrace: 0 },
      { settle: call => (isBack ? call() : Promise.reject(new Error('no database'))) },
    );
    await executor.start();
    await ran.opened;
    await world.log.until('settle_failed');

    isBack = true;
    await executor.stop();

    expect(world.log.of('executor_stopped')).toMatchObject([{ unsettled: 0 }]);
    expect((await world.job('a')).state).toBe('succeeded');
  });

  test('an outcome whose response was lost is sent again and not written twice', async () => {
    const sent: Settlement[] = [];
    const ran = latch();
    await world.jobs.submit(work.create({}, { id: 'a' }));
    const executor = world.executor(
      [world.jobs.handler(work, async () => ran.open())],
      {},
      {
        settle: async (call, settlements) => {
          sent.push(...settlements);
          const answers = await call();
          if (sent.length === 1) throw new Error('the connection is gone');
          return answers;
        },
      },
    );
    await executor.start();
    await ran.opened;
    await executor.stop();

    expect(sent).toHaveLength(2);
    expect(world.log.troubles).toEqual(['settle_failed']);
    expect(await world.job('a')).toMatchObject({ state: 'succeeded', attemptCount: 1 });
  });

  test('a failed progress write or status poll only skips that tick', async () => {
    const began = latch();
    let [progressCalls, statusCalls] = [0, 0];
    await world.jobs.submit(work.create({}, { id: 'a' }));
    const executor = world.executor(
      [
        world.jobs.handler(work, async job => {
          job.progress(30);
          began.open();
          await aborted(job.signal);
        }),
      ],
      { progressInterval: '10ms', renewEvery: '10ms', drainTimeout: '5m' },
      {
        progress: call => (progressCalls++ === 0 ? Promise.reject(new Error('no database')) : call()),
        status: call => (statusCalls++ === 0 ? Promise.reject(new Error('no database')) : call()),
      },
    );
    await executor.start();
    await began.opened;
    await until(async () => (await world.job('a')).progress === 30);
    await until(() => statusCalls > 1);
    await world.jobs.scope('').cancel('a');
    await executor.stop();

    expect((await world.job('a')).state).toBe('cancelled');
    expect(world.log.troubles).toEqual(['progress_failed', 'status_failed']);
  });

  test('a logger that throws does not stop the executor', async () => {
    const ran: string[] = [];
    world.log.error =
      world.log.warn =
      world.log.info =
        () => {
          throw new Error('no log');
        };
    await world.jobs.submit(work.create({}, { id: 'a' }));
    let claims = 0;
    const executor = world.executor(
      [world.jobs.handler(work, async job => void ran.push(job.id))],
      {},
      { claim: call => (claims++ === 0 ? Promise.reject(new Error('x')) : call()) },
    );

    await executor.start();
    await until(() => ran.length === 1);
    await executor.stop();

    expect((await world.job('a')).state).toBe('succeeded');
  });
});

forEachDriver(driver => {
  if (driver === 'postgresql') {
    test('an executor survives the loss of all its connections', async () => {
      const world = await World.open(driver);
      const [began, gate] = [latch(), latch()];
      const ran: string[] = [];
      await world.jobs.submit(work.create({}, { id: 'before' }));
      const executor = world.executor(
        [
          world.jobs.handler(work, async job => {
            ran.push(job.id);
            began.open();
            await gate.opened;
          }),
        ],
        { pollInterval: '20ms', progressInterval: '20ms', renewEvery: '20ms' },
      );
      await executor.start();
      await began.opened;

      const killer = new pg.Client({ connectionString: postgresUrl() });
      await killer.connect();
      const kill = () =>
        killer.query('select pg_terminate_backend(pid) from pg_stat_activity where datname = $1', [
          dbNameOf(world.orm),
        ]);
      await kill();
      gate.open();
      await kill();
      await until(async () => (await world.job('before').catch(() => null))?.state === 'succeeded');
      await world.jobs.submit(work.create({}, { id: 'after' }));
      await until(() => ran.includes('after'));
      await executor.stop();
      await killer.end();

      expect((await world.job('after')).state).toBe('succeeded');
      await world.close();
    });
  }
});

/** An application's trigger that rejects the settlement of one job. */
async function refuse(world: World, id: string): Promise<void> {
  const em = world.orm.em.fork();

  if (world.driver === 'sqlite') {
    await em.execute('drop trigger if exists refuse_end');
    await em.execute(
      `create trigger refuse_end before update on durable_job when old.id = '${id}' and new.state = 'succeeded'
       begin select raise(abort, 'the host refuses'); end`,
    );
  } else if (isMysql(world.driver)) {
    await em.execute('drop trigger if exists refuse_end');
    await em.execute(
      `create trigger refuse_end before update on durable_job for each row
       if old.id = '${id}' and new.state = 'succeeded' then signal sqlstate '45000' set message_text = 'the host refuses'; end if`,
    );
  } else {
    await em.execute(
      `create or replace function refuse_end() returns trigger language plpgsql as
       $$ begin if new.id = '${id}' and new.state = 'succeeded' then raise exception 'the host refuses'; end if; return new; end $$`,
    );
    await em.execute(
      'create or replace trigger refuse_end before update on durable_job for each row execute function refuse_end()',
    );
  }
}
