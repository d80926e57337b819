import { createHook } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { PermanentError, SnoozeError } from '../../src/core/basics/handler-errors.ts';
import { defineJob, defineWorkflow } from '../../src/core/job/define-job.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { Jobs } from '../../src/jobs.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { testJobs } from '../../src/testing/index.ts';
import { StatementLog } from '../adapter/store/statement-log.ts';
import { latch } from '../executor/support/latch.ts';
import { ManualClock } from '../executor/support/manual-clock.ts';
import { World } from '../executor/support/world.ts';
import {
  closeOrm,
  createOrm,
  dbNameOf,
  dropOrm,
  forEachDriver,
  isMysql,
  openOrm,
  postgresUrl,
} from '../support/orm.ts';
import { until } from '../support/until.ts';

const work = defineJob<object>()({ name: 'work' });
const idleExecutor = { id: 'idle', name: 'idle', host: 'h', leaseUntil: null, metadata: {} };
const fine = { status: 'ok', problem: null };

forEachDriver(driver => {
  let world: World;
  let clock: ManualClock;
  const log = new StatementLog();

  beforeEach(async () => {
    clock = new ManualClock();
    world = await World.open(driver, { clock, ...log.options });
  });
  afterEach(() => world.close());

  test('a healthy system returns a plain object with every check and no lag', async () => {
    const health = await world.jobs.health({ maxLag: '1s' });

    expect(JSON.parse(JSON.stringify(health))).toEqual({
      status: 'ok',
      checks: {
        storage: fine,
        schema: fine,
        executors: { ...fine, active: [] },
        queues: { ...fine, behind: [] },
        messages: { ...fine, lagMs: 0 },
      },
    });
  });

  test('outgoing messages are late when one has waited for too long, whether or not this process relays', async () => {
    await world.jobs.unitOfWork.execute(async ({ outbox }) => {
      for (const id of ['m-1', 'm-2']) {
        outbox.add({ id, name: 'work.done', version: '1', content: '{}' }, { key: 'work' });
      }
    });
    // The first message is in review and blocks the second.
    const relay = world.jobs.relay({ transport: { publish: async () => [new PermanentError('no')] } });
    await relay.start();
    await until(async () => (await world.jobs.outbox.counts()).review === 1);
    clock.advance(300_001);

    expect((await world.jobs.health({ maxMessageLag: '10m' })).problems).toEqual(['messages_stopped']);
    expect(await world.jobs.health()).toMatchObject({
      status: 'degraded',
      checks: { messages: { status: 'degraded', lagMs: 300_001 } },
    });
    await relay.stop();
    expect(await world.jobs.health()).toMatchObject({ problems: ['messages_late', 'messages_stopped'] });
  });

  test('a queue is late when its first due job has waited longer than it may; what is scheduled or paused is not', async () => {
    await world.jobs.store.register(idleExecutor);
    await world.jobs.submit([
      work.create({}, { queue: 'late' }),
      work.create({}, { queue: 'paused' }),
      work.create({}, { queue: 'later', delay: '1d' }),
    ]);
    await world.jobs.queues.pause('paused');
    clock.advance(1000);
    expect(await world.jobs.health({ maxLag: '1s' })).toMatchObject({ status: 'ok' });
    clock.advance(1);

    expect(await world.jobs.health({ maxLag: { paused: '1s', later: 0 } })).toMatchObject({ status: 'ok' });
    const health = await world.jobs.health({ maxLag: '1s' });

    expect(health).toMatchObject({ status: 'degraded', checks: { storage: fine, queues: { status: 'degraded' } } });
    expect(new Map(health.checks.queues.behind.map(queue => [queue.queue, queue]))).toEqual(
      new Map([
        ['late', { queue: 'late', due: 1, lagMs: 1001, maxLagMs: 1000, isPaused: false, maxRunning: null }],
        ['paused', { queue: 'paused', due: 1, lagMs: 1001, maxLagMs: 1000, isPaused: true, maxRunning: null }],
      ]),
    );
  });

  test('queues can have their own lag limits, and without one the lag is reported but not checked', async () => {
    await world.jobs.store.register(idleExecutor);
    await world.jobs.submit([work.create({}, { queue: 'fast' }), work.create({}, { queue: 'slow' })]);
    clock.advance(5000);

    expect((await world.jobs.health({ maxLag: { slow: '5s' } })).status).toBe('ok');
    expect((await world.jobs.health({ maxLag: { slow: '5s', fast: '1s' } })).status).toBe('degraded');
    expect(await world.jobs.health()).toMatchObject({ status: 'ok', checks: { queues: { behind: [{ lagMs: 5000, maxLagMs: null }, { lagMs: 5000 }] } } }); // prettier-ignore
  });

  test('`maxLag` also limits how long jobs may wait for an executor', async () => {
    await world.jobs.submit(work.create({}));
    clock.advance(1000);

    expect(await world.jobs.health({ maxLag: '1s' })).toMatchObject({ status: 'ok', problems: ['jobs_unserved'] });
    expect(await world.jobs.health()).toMatchObject({ status: 'degraded', problems: ['jobs_unserved'] });
  });

  test('an executor is listed with its remaining lease, and an expired lease degrades health', async () => {
    const leaseUntil = clock.now() + 60_000_000;
    await world.jobs.store.register({ id: 'leased', name: 'l', host: 'h', leaseUntil, metadata: {} });
    await world.jobs.store.register({ id: 'unleased', name: 'u', host: 'h', leaseUntil: null, metadata: {} });
    clock.advance(45_000);

    const { status, checks } = await world.jobs.health();
    expect(status).toBe('ok');
    expect(new Map(checks.executors.active.map(({ id, leaseLeftMs }) => [id, leaseLeftMs]))).toEqual(
      new Map([['leased', 15_000], ['unleased', null]]),
    ); // prettier-ignore

    clock.advance(15_001);
    expect(await world.jobs.health()).toMatchObject({
      status: 'degraded',
      checks: { executors: { status: 'degraded', problem: 'executors with an expired lease: 1' } },
    });
    await world.jobs.store.recoverLapsed(10);
    expect(await world.jobs.health()).toMatchObject({ status: 'ok' });
  });

  /** How an executor's start, a relay's start and the health check react to the schema. */
  async function startAll(jobs: Pick<Jobs, 'executor' | 'handler' | 'relay' | 'health'>) {
    const workers = [
      jobs.executor({ handlers: [jobs.handler(work, async () => {})] }),
      jobs.relay({ transport: { publish: async () => [] } }),
    ];
    const [executor, relay] = await Promise.all(workers.map(each => each.start().then(() => 'started', String)));
    const { status, checks } = await jobs.health({ timeout: '1m' });
    await Promise.all(workers.map(each => each.stop()));

    return { executor, relay, status, storage: checks.storage, schema: checks.schema };
  }

  test('without a table, or a column of any migration, nothing starts and health is down, naming it', async () => {
    const tables = jobEntities.map(({ meta }) => meta.tableName);
    const columns = [
      'durable_job.initial_queue',
      'durable_outbox_message.ordering_key',
      'durable_job.keep',
      'durable_job_attempt.limit_key',
    ];

    for (const missing of [...tables, ...columns]) {
      const [table, column] = missing.split('.');
      const [hide, restore] =
        column === undefined
          ? [`${table} rename to hidden`, `hidden rename to ${table}`]
          : [`${table} rename column ${column} to hidden`, `${table} rename column hidden to ${column}`];
      await world.orm.em.execute(`alter table ${hide}`);

      const problem = expect.stringMatching(new RegExp(`^SchemaMissingError: .*\\(not found: ${missing}\\)`));
      expect(await startAll(world.jobs)).toEqual({
        executor: problem,
        relay: problem,
        status: 'down',
        storage: fine,
        schema: { status: 'down', problem },
      });
      await world.orm.em.execute(`alter table ${restore}`);
    }

    expect(await startAll(world.jobs)).toMatchObject({ executor: 'started', relay: 'started', status: 'ok' });
  });

  if (driver === 'postgresql') {
    /** Runs `use` with a database role that has all privileges but the revoked ones. */
    async function withRole(revoked: string, use: (jobs: Jobs) => Promise<void>): Promise<void> {
      const role = `limited_${randomUUID().slice(0, 8)}`;
      await world.orm.em.execute(`create role ${role} login password 'secret'`);
      await world.orm.em.execute(`grant all on all tables in schema public to ${role}`);
      await world.orm.em.execute(`revoke ${revoked} from ${role}`);
      const url = new URL(postgresUrl());
      [url.username, url.password] = [role, 'secret'];
      const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(world.orm), clientUrl: url.href } as never);

      try {
        await use(new Jobs({ orm, clock, logger: world.log }) as unknown as Jobs);
      } finally {
        await closeOrm(orm);
        await world.orm.em.execute(`drop owned by ${role}`);
        await world.orm.em.execute(`drop role ${role}`);
      }
    }

    test.each([
      ['update', 'durable_job', 'executor', 'relay'],
      ['insert', 'durable_job_attempt', 'executor', 'relay'],
      ['update', 'durable_outbox_message', 'relay', 'executor'],
    ])(
      'without %s on %s the %s fails to start and health is down, naming the grant',
      (privilege, table, refused, other) => {
        return withRole(`${privilege} on ${table}`, async jobs => {
          const problem = expect.stringMatching(`^SchemaMissingError: .*Grant it ${privilege} on "?${table}"?\\.$`);

          expect(await startAll(jobs)).toEqual({
            [refused]: problem,
            [other]: 'started',
            status: 'down',
            storage: fine,
            schema: { status: 'down', problem },
          });
        });
      },
    );

    test('without delete on attempts, only an executor with `expiresAfter` fails to start', () => {
      return withRole('delete on durable_job_attempt', async jobs => {
        const expiring = defineJob()({ name: 'code.send', expiresAfter: '5m' });

        await expect(jobs.executor({ handlers: [jobs.handler(expiring, () => {})] }).start()).rejects.toThrow(
          /Grant it delete on "?durable_job_attempt/,
        );
        expect(await startAll(jobs)).toMatchObject({ executor: 'started' });
      });
    });

    test('without insert on jobs, only an executor with `onCancel` fails to start', () => {
      return withRole('insert on durable_job', async jobs => {
        const saga = defineWorkflow()({ name: 'saga', steps: [], onCancel: defineJob()({ name: 'undo' }) });

        expect(await startAll(jobs)).toMatchObject({ executor: 'started' });
        await expect(jobs.executor({ handlers: [jobs.handler(saga, () => {})] }).start()).rejects.toThrow(
          /Grant it insert on "?durable_job/,
        );
      });
    });

    test('a read-only role is healthy in a process that starts no worker', () => {
      return withRole('insert, update, delete on all tables in schema public', async jobs => {
        expect((await jobs.health({ timeout: '1m' })).status).toBe('ok');
      });
    });

    test('a role without access to executors can move an overdue job', () => {
      return withRole('all on durable_executor', async jobs => {
        const { job } = await jobs.submit(work.create({}, { notBefore: new Date(0) }));

        expect(await jobs.runNow(job.id)).toBe('due');
        expect(await jobs.reschedule(job.id, new Date(0))).toBe('rescheduled');
      });
    });

    test('a role without access to recurring jobs and messages is healthy, and still sees the jobs', () => {
      return withRole('all on durable_recurring_job, durable_inbox_message, durable_outbox_message', async jobs => {
        expect((await jobs.health({ timeout: '1m' })).status).toBe('ok');

        await jobs.submit(work.create({}));
        expect((await jobs.health({ timeout: '1m' })).problems).toEqual(['jobs_unserved']);
      });
    });

    test('only an executor with a limit needs access to the table of keys', () => {
      return withRole('all on durable_job_key', async jobs => {
        const limited = defineJob<null>()({ name: 'limited', limit: { concurrency: 1 } });
        expect(await startAll(jobs)).toMatchObject({ executor: 'started', status: 'ok' });

        await expect(jobs.executor({ handlers: [jobs.handler(limited, () => {})] }).start()).rejects.toThrow(
          /Grant it select, insert, update on "?durable_job_key/,
        );
      });
    });

    test('whyWaiting() explains a snoozed job without access to the table of steps', () => {
      return withRole('all on durable_job_step', async jobs => {
        const { job } = await jobs.submit(work.create({}));
        await testJobs(jobs).drain({ handlers: [jobs.handler(work, () => Promise.reject(new SnoozeError('1d')))] });

        expect(await jobs.whyWaiting(job.id)).toMatchObject({ reason: 'due_later' });
      });
    });

    test('workers start and are healthy without access to stored dead letters', () => {
      return withRole('all on durable_inbox_content', async jobs => {
        expect(await startAll(jobs)).toMatchObject({ executor: 'started', relay: 'started', status: 'ok' });
      });
    });

    test('an append-only audit trail does not prevent a worker from starting', () => {
      return withRole('update, delete on durable_job_audit', async jobs => {
        expect(await startAll(jobs)).toMatchObject({ executor: 'started', relay: 'started', schema: fine });
      });
    });
  }

  test('an unresponsive database is reported as down at the timeout, and is checked again on the next call', async () => {
    const [begun, gate] = [latch(), latch()];
    // One connection each: an ORM can't be closed while an abandoned connection attempt is in progress.
    await Promise.all([world.jobs.health(), world.jobs.health()]);
    // The transaction holds the lock, or the only connection.
    const holding = world.orm.em.fork().transactional(async em => {
      const lock = isMysql(driver)
        ? 'lock tables durable_job write'
        : 'lock table durable_job in access exclusive mode';
      await em.execute(driver === 'sqlite' ? 'select 1' : lock);
      begun.open();
      await gate.opened;
      if (isMysql(driver)) await em.execute('unlock tables');
    });
    await begun.opened;

    const { status, checks } = await world.jobs.health({ timeout: 50 });
    const statements = await log.of(async () => {
      gate.open();
      await holding;
      expect((await world.jobs.health()).status).toBe('ok');
    });

    expect([status, checks.storage, checks.executors]).toEqual([
      'down',
      { status: 'down', problem: 'Error: The database did not respond within 50 ms.' },
      { status: 'down', problem: 'not checked', active: [] },
    ]);
    // The first call sends no further statements.
    expect(statements.filter(statement => statement.includes('name, paused, max_running'))).toHaveLength(1);
  });

  test('health is down for a closed ORM, and recovers when it is reopened', async () => {
    const first = await createOrm(driver, jobEntities, { file: true });
    const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(first) });
    const jobs = new Jobs({ orm });
    expect((await jobs.health()).status).toBe('ok');

    await orm.close();
    for (const _ of ['once', 'again']) {
      const { status, checks } = await jobs.health();
      expect([status, checks.storage.problem]).toEqual(['down', expect.stringContaining('The ORM is closed')]);
    }

    await orm.reconnect();
    expect((await jobs.health()).status).toBe('ok');
    await dropOrm(first);
  });

  if (driver === 'postgresql') {
    test('health is down for a dropped database, without throwing', async () => {
      await dropOrm(world.orm);

      const { status, checks } = await world.jobs.health({ timeout: '1m' });
      await world.orm.close(true);

      expect([status, checks.schema.problem]).toEqual(['down', 'not checked']);
      expect(checks.storage).toEqual({ status: 'down', problem: expect.any(String) });
    });
  }

  test('health() throws only for invalid arguments', async () => {
    await expect(world.jobs.health({ maxLag: 'long' as never })).rejects.toMatchObject({ option: 'maxLag' });
    await expect(world.jobs.health({ maxLag: { mail: -1 } })).rejects.toMatchObject({ option: 'maxLag.mail' });
    await expect(world.jobs.health({ timeout: '60d' })).rejects.toMatchObject({ option: 'timeout' });
    await expect(world.jobs.health({ maxlag: 5 } as never)).rejects.toMatchObject({ option: 'maxlag' });
    const inside = world.orm.em.fork().transactional(() => world.jobs.health());
    await expect(inside).rejects.toMatchObject({ code: 'AMBIENT_TRANSACTION' });
  });

  test('a completed health() leaves no timer', async () => {
    // Counting all timers would include the pool's, which depend on how many connections are idle.
    const timers: Array<{ _idleTimeout: number; _destroyed: boolean }> = [];
    const init = (_id: number, type: string, _trigger: number, timer: (typeof timers)[number]) => {
      if (type === 'Timeout' && timer._idleTimeout > 86_400_000) timers.push(timer);
    };
    const hook = createHook({ init }).enable();

    await world.jobs.health({ timeout: '20d' }).finally(() => hook.disable());

    expect(new Set(timers.map(timer => timer._destroyed))).toEqual(new Set([true]));
  });
});

test('health() works for in-memory jobs', async () => {
  const clock = new ManualClock();
  const jobs = new MemoryJobs({ clock });
  await jobs.submit(work.create({}, { queue: 'mail' }));
  clock.advance(2000);

  expect(await jobs.health({ maxLag: { mail: '1s' } })).toMatchObject({
    status: 'degraded',
    checks: { storage: fine, schema: fine, queues: { behind: [{ queue: 'mail', lagMs: 2000 }] } },
  });
});
