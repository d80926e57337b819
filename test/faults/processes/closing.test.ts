import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import pg from 'pg';
import { OwnConnections } from '../../../src/adapter/connection/own-connections.ts';
import { OwnSession } from '../../../src/adapter/connection/sessions.ts';
import { sqlDialectOf } from '../../../src/adapter/sql/sql-dialect-of.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import type { Executor } from '../../../src/executor/executor.ts';
import { Jobs } from '../../../src/jobs.ts';
import { latch, type Latch } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { spawnNode } from '../../support/child.ts';
import {
  closeOrm,
  createOrm,
  dbNameOf,
  dropOrm,
  forEachDriver,
  isMysql,
  mikroOrmMajor,
  openOrm,
  type TestOrm,
} from '../../support/orm.ts';
import { timers } from '../../support/timers.ts';
import { until } from '../../support/until.ts';

const step = defineJob<object>()({ name: 'step' });

forEachDriver(driver => {
  test('an ORM can be closed right after a submit, and the job is stored', async () => {
    const orm = await createOrm(driver, jobEntities, { file: true });
    const submitting = await openOrm(driver, jobEntities, { dbName: dbNameOf(orm) });

    await new Jobs({ orm: submitting, logger: new Log() }).submit(step.create({}));
    await closeOrm(submitting);

    expect(await orm.em.fork().execute('select 1 from durable_job')).toHaveLength(1);
    await dropOrm(orm);
  });

  test('a process that submits and closes its ORM exits immediately', async () => {
    const orm = await createOrm(driver, jobEntities, { file: true });

    const child = spawnNode('test/faults/processes/programs/submit-and-close.ts', [driver, dbNameOf(orm)]);
    const { code } = await child.exited;

    expect([code, child.stderr(), child.stdout()]).toEqual([0, '', 'ended with []\n']);
    await dropOrm(orm);
  }, 45_000);

  // Only this pool closes the connections that are in use, instead of waiting for them.
  if (isMysql(driver) && mikroOrmMajor === 7) {
    test("the library's transaction doesn't reopen an ORM that is closed between two statements", async () => {
      const orm = await createOrm(driver, jobEntities);
      const host = await openOrm(driver, jobEntities, { dbName: dbNameOf(orm) });
      const session = new OwnSession(new OwnConnections(host.em, sqlDialectOf(host.em), null, new Log()), Math.random);

      const error = await session.atomically(() => host.em.getConnection().close(true)).catch(String);
      const isConnected = await host.isConnected();
      await closeOrm(host);
      await dropOrm(orm);

      expect([isConnected, error]).toEqual([false, expect.stringContaining('The ORM is closed')]);
    });
  }

  describe('an executor whose ORM is closed before its stop', () => {
    let orm: TestOrm;
    let host: TestOrm;
    let log: Log;
    let jobs: Jobs;
    let timersBefore: number;

    beforeEach(async () => {
      timersBefore = timers();
      log = new Log();
      orm = await createOrm(driver, jobEntities, { file: true });
      // Any wait for a closed pool keeps the process alive for this long.
      const hasty = { min: 0, max: 20, acquireTimeoutMillis: 1000 } as object;
      host = await openOrm(driver, jobEntities, { dbName: dbNameOf(orm), pool: hasty });
      jobs = new Jobs({ orm: host, logger: log });
    });
    afterEach(async () => {
      await dropOrm(orm);
      await until(() => timers() <= timersBefore);
    });

    /** With a job whose handler waits for the gate. */
    async function startedExecutor(gate: Latch): Promise<Executor<never>> {
      const began = latch();
      const work = async () => (began.open(), gate.opened);
      const executor = jobs.executor({ handlers: [jobs.handler(step, work)] });
      await jobs.recurring.upsert('nightly', { cron: '0 0 * * *', job: step.create({}) });
      await jobs.submit(step.create({}, { id: 'a' }));
      await executor.start();
      await began.opened;

      return executor as Executor<never>;
    }

    const jobRows = () => orm.em.fork().execute('select state, failure_reason from durable_job');

    test('is stopped first, with a warning', async () => {
      const gate = latch();
      await startedExecutor(gate);

      const closed = closeOrm(host);
      await log.until('closed_before_stop');
      gate.open();
      await closed;

      expect(log.troubles).toEqual(['closed_before_stop']);
      expect(await jobRows()).toEqual([{ state: 'succeeded', failure_reason: null }]);
      expect(await host.isConnected()).toBe(false);
    });

    test('finishes its jobs if its stop() was not awaited', async () => {
      const gate = latch();
      const executor = await startedExecutor(gate);

      void executor.stop();
      const closed = closeOrm(host);
      gate.open();
      await closed;

      expect(log.troubles).toEqual([]);
      expect(await jobRows()).toEqual([{ state: 'succeeded', failure_reason: null }]);
      expect(await host.isConnected()).toBe(false);
    });

    test('stops even if its start() was not awaited', async () => {
      const executor = jobs.executor({ handlers: [jobs.handler(step, () => {})] });

      const started = executor.start().catch(() => {});
      await closeOrm(host);
      await started;
      await executor.stop();

      expect(await host.isConnected()).toBe(false);
    });

    test('leaves its jobs to the next start when the connections are closed directly', async () => {
      const gate = latch();
      const executor = await startedExecutor(gate);

      await host.em.getConnection().close(true);
      gate.open();
      await executor.stop();

      expect(await jobRows()).toEqual([{ state: 'running', failure_reason: null }]);
      expect(log.of('stop_incomplete')).toHaveLength(1);
      expect(await host.isConnected()).toBe(false);
    });

    test('keeps running when the ORM only reconnects', async () => {
      const gate = latch();
      const executor = await startedExecutor(gate);

      await host.reconnect();
      gate.open();
      await until(async () => (await jobs.scope('').get('a'))?.state === 'succeeded');
      await executor.stop();

      expect(log.of('closed_before_stop')).toEqual([]);
    });
  });

  test('a call after the ORM was closed is rejected, and does not reopen it', async () => {
    const orm = await createOrm(driver, jobEntities);
    const jobs = new Jobs({ orm, logger: new Log() });
    await closeOrm(orm);

    const calls = [
      jobs.submit(step.create({})),
      jobs.admin.unknown(),
      jobs.unitOfWork.consume({ id: 'm', name: 'paid', version: '1', content: '' }, 'billing', async () => {}),
      jobs.executor({ handlers: [jobs.handler(step, () => {})] }).start(),
    ];

    for (const call of calls) await expect(call).rejects.toThrow('The ORM is closed');
    expect(await orm.isConnected()).toBe(false);
  });

  // Only there is the pool one that a test can hold up; it is where a close hung.
  if (driver !== 'postgresql' || mikroOrmMajor === 6) {
    return;
  }

  test('an ORM can be closed while a notification is still connecting, and the notification is dropped or sent', async () => {
    const [notified, connecting, gate] = [latch(), latch(), latch()];
    let held = Infinity;
    class HeldClient extends pg.Client {
      override connect(...callback: unknown[]): never {
        const isHeld = held-- <= 0;
        const connected = isHeld ? (connecting.open(), gate.opened) : Promise.resolve();
        return void connected.then(() => super.connect(...(callback as [never]))) as never;
      }

      override query(...given: unknown[]): never {
        if (String(given[0]).includes('pg_notify')) notified.open();
        return super.query(...(given as [string])) as never;
      }
    }
    const orm = await createOrm(driver, jobEntities);
    // Every statement has a new connection, so the notification has one too.
    const driverOptions = { maxUses: 1, Client: HeldClient };
    const submitting = await openOrm(driver, jobEntities, { dbName: dbNameOf(orm), driverOptions } as never);
    const jobs = new Jobs({ orm: submitting, logger: new Log() });
    await jobs.submit(step.create({}));
    await notified.opened;

    // The next one is that of the insert.
    held = 1;
    await jobs.submit(step.create({}));
    await connecting.opened;
    const closed = closeOrm(submitting);
    gate.open();
    await closed;

    expect(await orm.em.fork().execute('select 1 from durable_job')).toHaveLength(2);
    await dropOrm(orm);
  });
});
