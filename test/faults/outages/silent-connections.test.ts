// What each driver and server shows to the watch. Its rules are in test/faults/silence, and real time in test/servers.
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import net from 'node:net';
import { defineJob, Jobs } from '../../../src/index.ts';
import { JobsHealth } from '../../../src/nestjs/jobs-health.ts';
import { SilentDatabase } from '../silence/support/silent-database.ts';
import { closeOrm, dbNameOf, drivers, isMysql, mikroOrmMajor, serverUrl, type TestOrm } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { PostgresProxy } from './support/postgres-proxy.ts';

type Em = TestOrm['em'];

const work = defineJob<null>()({ name: 'work', maxAttempts: 1 });
const deposit = async (em: Em) => void (await em.execute('update account set balance = balance + 1'));
const closedMessage = /fallen silent, and was closed/;

describe.each(drivers.filter(driver => driver !== 'sqlite'))('on %s', driver => {
  let db: SilentDatabase;
  beforeEach(async () => void (db = await SilentDatabase.create(driver)));
  afterEach(() => db.close());

  const isPending = (call: Promise<unknown>) => Promise.race([call.catch(() => {}), Promise.resolve(true)]);

  /** Starts a unit of work that writes, and whose connection is lost before its next statement. */
  async function loseUnit(): Promise<{ unit: Promise<void> }> {
    let isLost = false;
    const unit = db.jobs.unitOfWork.execute(async ({ em }) => {
      await deposit(em);
      db.proxy.forget();
      isLost = true;
      await deposit(em);
    });
    unit.catch(() => {});
    await until(() => isLost);

    return { unit };
  }

  /** Starts a job, and returns once its handler has been called. */
  async function runJob(handle: (em: Em) => Promise<unknown>) {
    let outcome: Promise<unknown> | undefined;
    const handler = db.jobs.handler(work, async ({ em }) => void (await (outcome = handle(em))));
    await db.jobs.submit(work.create(null));
    const executor = db.jobs.executor({ handlers: [handler], concurrency: 1, drainTimeout: 1, abortGrace: 1 });
    await executor.start();
    await until(() => outcome !== undefined);

    return { outcome: outcome!, executor };
  }

  test('submit() on a lost connection rejects after a minute, and the next one gets a new connection', async () => {
    await db.open();
    await db.openConnections(5);
    db.proxy.forget();

    const call = db.jobs.submit(work.create(null));
    await db.pass(55);
    expect(db.logged).toEqual([]);

    expect(await db.passUntil(call, 20)).toMatchObject({
      code: 'ETIMEDOUT',
      message: expect.stringMatching(closedMessage),
    });
    expect(await db.jobs.submit(work.create(null))).toMatchObject({ created: true });
    expect(db.logged).toEqual(['connections_closed not_working']);
    expect(db.questions).toHaveLength(2);
  });

  test('a large statement gets the time of a slow upload', async () => {
    const large = defineJob<string>()({ name: 'large' });
    await db.open();
    // A notification would be a second, small statement.
    const jobs = new Jobs({ orm: db.orm, logger: db.log, notifications: false });
    const submit = () => jobs.submit(large.create('x'.repeat(400_000)));
    await submit();
    db.proxy.forget();

    const call = submit();
    await db.pass(75);
    expect(db.questions.length).toBe(0);

    expect(await db.passUntil(call, 30)).toMatchObject({ code: 'ETIMEDOUT' });
  });

  test('a lost transaction is rolled back on the server, and health() reports it until then', async () => {
    await db.open();
    const { unit } = await loseUnit();

    await db.pass(35);
    expect(await db.jobs.health()).toMatchObject({
      status: 'degraded',
      problems: ['database_silent'],
      checks: { storage: { status: 'degraded' } },
    });
    expect(await new JobsHealth(db.jobs).check('jobs')).toEqual({
      jobs: { status: 'up', problem: 'some connections to the database are silent' },
    });

    expect(String(await db.passUntil(unit, 35))).toMatch(closedMessage);
    expect(db.log.of('connections_closed')).toMatchObject([{ connections: 1, endedSessions: 1 }]);
    expect(await db.balance()).toBe(0);
    await db.pass(1);
    expect((await db.jobs.health()).status).toBe('ok');
  });

  test("a slow call isn't reported after the ORM's first login has failed", async () => {
    if (mikroOrmMajor === 7) db.proxy.goAway();
    await db.open();
    await db.jobs.get('none').catch(() => {});
    db.proxy.comeBack();
    const holder = db.admin.em.fork();
    await holder.begin();
    await new Jobs({ orm: db.admin }).stage(holder, work.create(null, { id: 'account' }));
    await until(() =>
      db.jobs.get('none').then(
        () => true,
        () => false,
      ),
    );
    const call = db.jobs.submit(work.create(null, { id: 'account' }));
    await until(async () => (await db.lockWaits()) === 1);

    await db.pass(100);
    await holder.commit();
    await call;

    expect(db.logged).toEqual([]);
  });

  test('a transaction whose first statement is lost is closed too', async () => {
    await db.open();
    await db.jobs.unitOfWork.execute(({ em }) => deposit(em));
    db.proxy.forget();

    const unit = db.jobs.unitOfWork.execute(({ em }) => deposit(em));

    expect(await db.passUntil(unit, 70)).toBeInstanceOf(Error);
    expect(db.logged).toEqual(['connections_closed not_working']);
  });

  test('a transaction that waits for a lock for five minutes commits', async () => {
    await db.open();
    const holder = db.admin.em.fork();
    await holder.begin();
    await deposit(holder);
    const unit = db.jobs.unitOfWork.execute(({ em }) => deposit(em));
    await until(async () => (await db.lockWaits()) === 1);

    await db.pass(300);
    await holder.commit();
    await unit;

    expect([await db.balance(), db.logged, db.questions.length]).toEqual([2, [], 9]);
  });

  test("a statement outside a callback's transaction stays open until one of the library's has proved lost", async () => {
    await db.open();
    await db.openConnections(5);
    let read: Promise<unknown> | undefined;
    const unit = db.jobs.unitOfWork.execute(async () => {
      db.proxy.forget();
      await (read = db.orm.em.getConnection().execute('select 1'));
    });
    unit.catch(() => {});
    await until(() => read !== undefined);

    await db.pass(200);
    expect([await isPending(read!), db.logged]).toEqual([true, ['database_silent handler']]);

    await db.passUntil(db.jobs.get('none'), 90);
    expect(String(await db.passUntil(read!, 10))).toMatch(closedMessage);
  });

  test("the application's statements keep a pool that is all silent, which is logged", async () => {
    await db.open({ pool: { min: 2, max: 2 } });
    await db.openConnections(2);
    db.proxy.forget();
    const own = Promise.race([1, 2].map(() => db.orm.em.fork().execute('select 1')));
    await db.pass(1);

    db.jobs.get('none').catch(() => {});
    await db.pass(200);

    expect([await isPending(own), db.logged]).toEqual([true, ['database_silent application']]);
  });

  test('an executor publishes the problem for the health checks of other processes', async () => {
    await db.open();
    let lose: (() => void) | undefined;
    const { outcome } = await runJob(em =>
      em.transactional(async own => {
        await new Promise<void>(resolve => (lose = resolve));
        await deposit(own);
      }),
    );
    const other = new Jobs({ orm: db.admin, logger: db.log });
    const reported = async () => (await other.health()).checks.executors.active[0]!.problems ?? [];
    await until(() => lose !== undefined);
    db.proxy.forget();
    lose!();

    await db.pass(35);
    await until(async () => (await reported()).some(({ code }) => code === 'database_silent'));
    await db.passUntil(outcome, 40);
    await db.pass(40);

    await until(async () => (await reported()).length === 0);
  });

  test('orm.close() ends although statements and logins get no answer', async () => {
    await db.open();
    await db.openConnections(2);
    db.proxy.fallSilent();
    const asked = db.proxy.asked;
    const calls = Promise.allSettled([1, 2, 3].map(() => db.jobs.get('none')));
    await until(() => db.proxy.asked > asked);

    const began = performance.now();
    expect(await db.passUntil(db.orm.close(), 15)).toBeUndefined();

    expect(db.logged).toEqual(['connections_closed unreachable']);
    // The pool of knex would give up on the login after 30 s.
    expect(performance.now() - began).toBeLessThan(29_000);
    if (mikroOrmMajor === 7) await calls;
  });

  test("orm.close() doesn't wait for open calls once the server is unreachable", async () => {
    await db.open();
    await db.openConnections(2);
    db.proxy.fallSilent();
    const calls = Array.from({ length: 500 }, () => db.jobs.unitOfWork.execute(({ em }) => deposit(em)));
    void Promise.allSettled(calls);
    await db.pass(45);

    await db.passUntil(db.orm.close(), 15);

    expect(db.log.of('stop_incomplete')).toMatchObject([{ calls: expect.any(Number) }]);
    expect(db.logged).toContain('connections_closed unreachable');
  });

  test("a handler's read from a silent replica is reported, and ends with the handler", async () => {
    const replica = await PostgresProxy.start(serverUrl(driver));
    await db.open({ replicas: [{ port: replica.port }] });
    await db.orm.em.getConnection('read').execute('select 1');
    replica.forget();
    const { outcome, executor } = await runJob(em => em.getConnection('read').execute('select 1'));

    await db.pass(200);
    expect([await isPending(outcome), db.logged, replica.asked]).toEqual([true, ['database_silent no_verdict'], 1]);

    const closed = db.orm.close();
    // The stop's last statements take real time, in which the 40 seconds could pass before the pool begins to close.
    await executor.stop();
    expect(String(await db.passUntil(outcome, 40))).toMatch(closedMessage);
    await closed;
    await replica.stop();
  });

  if (mikroOrmMajor === 7) {
    test("with the application's own Kysely, a silent call is reported", async () => {
      await db.open();
      const { orm: owner } = db;
      await owner.connect();
      await db.open({ driverOptions: (owner.em as unknown as { getKysely(): object }).getKysely() });
      await db.openConnections(1);
      db.proxy.forget();

      const call = db.jobs.get('none');
      await db.pass(200);

      expect([await isPending(call), db.logged]).toEqual([true, ['database_silent no_verdict']]);
      expect((await db.jobs.health()).problems).toEqual(['database_silent']);
      // Only one of the two ORMs can end their shared pool.
      void closeOrm(owner).catch(() => {});
    });

    test('a stream may wait for its reader, but is closed when its next rows are lost', async () => {
      await db.open();
      const digits = '(select 1 as n union all select 2 union all select 3 union all select 4)';
      const tables = Array.from({ length: 8 }, (_, index) => `${digits} t${index}`);
      let resume: (() => void) | undefined;
      const unit = db.jobs.unitOfWork.execute(async ({ em }) => {
        const rows = em
          .getConnection()
          .stream(`select repeat('x', 500) from ${tables.join()}`, [], em.getTransactionContext());
        for await (const _ of rows) {
          if (resume === undefined) await new Promise<void>(resolve => (resume = resolve));
        }
      });
      await until(() => resume !== undefined);
      db.proxy.forget();

      await db.pass(200);
      expect([db.logged, db.questions]).toEqual([[], []]);

      // MySQL sends all rows without being asked, and is working until the proxy has dropped them.
      const sending = `select 1 from information_schema.processlist where db = database() and info like 'select repeat%'`;
      if (isMysql(driver)) await until(async () => (await db.admin.em.execute(sending)).length === 0);
      resume!();
      expect(String(await db.passUntil(unit, 300))).toMatch(closedMessage);
    });
  }

  if (isMysql(driver)) {
    test('behind a proxy that makes up thread ids, the watch warns and waits', async () => {
      const renumbering = net.createServer(near => {
        const far = net.connect(db.proxy.port, '127.0.0.1');
        // The greeting has the id behind the server's version.
        far.once('data', (greeting: Buffer) => greeting.writeUInt8(0x70, greeting.indexOf(0, 5) + 4));
        for (const socket of [near, far]) socket.on('error', () => {}).pipe(socket === near ? far : near);
      });
      await once(renumbering.listen(0, '127.0.0.1').unref(), 'listening');
      await db.open({ port: (renumbering.address() as net.AddressInfo).port });
      const { unit } = await loseUnit();

      await db.pass(200);

      expect([await isPending(unit), db.logged]).toEqual([true, ['database_silent no_verdict']]);
      renumbering.close();
    });
    return;
  }

  test.each([
    ["can't read the sessions", 'revoke select on pg_stat_activity from public', 'no_verdict'],
    ["can't see their states", 'alter role $role set track_activities = off', 'no_verdict'],
    ["can't end its session", 'revoke execute on function pg_terminate_backend from public', 'session_kept'],
  ])('for a role that %s, the watch warns and waits', async (_, restriction, reason) => {
    const role = `role_${dbNameOf(db.admin)}`;
    await db.admin.em.execute(`
      create role ${role} login password 'secret';
      grant all on all tables in schema public to ${role};
      ${restriction.replace('$role', role)}`);
    await db.open({ user: role, password: 'secret' });
    const { unit } = await loseUnit();

    await db.pass(200);

    expect([await isPending(unit), db.logged]).toEqual([true, [`database_silent ${reason}`]]);
    await db.admin.em.execute(`drop owned by ${role}; drop role ${role}`);
  });

  test('the LISTEN connection is replaced as soon as a pooled one is in doubt', async () => {
    await db.open();
    const hints: string[] = [];
    const unsubscribe = db.jobs.store.subscribe(({ kind }) => void hints.push(kind));
    let hasHeartbeat = false;
    db.proxy.onRequest = data => void (hasHeartbeat ||= data.includes('pg_notify'));
    await until(() => hasHeartbeat);
    await db.openConnections(3);
    const { unit } = await loseUnit();

    await db.passUntil(unit, 70);
    await db.log.until('listen_recovered');
    await unsubscribe();

    expect([hints, db.log.of('listen_lost').length, db.log.of('listen_deaf')]).toEqual([['missed', 'missed'], 1, []]);
  });

  test("a lost notification doesn't keep its connection", async () => {
    await db.open();
    await db.openConnections(1);
    db.proxy.forgetsAt = data => (data.includes('pg_notify') ? 'request' : null);

    await db.jobs.queues.pause('mail');
    await db.passUntil(db.log.until('notify_failed'), 200);

    expect(db.logged).toEqual(['connections_closed not_working']);
  });

  if (mikroOrmMajor === 7) {
    test("the ORM's first login is closed if later ones work", async () => {
      db.proxy.forgetsAt = () => (db.proxy.asked === 1 ? 'request' : null);
      await db.open();
      const call = db.jobs.get('none');
      await until(() => db.proxy.asked === 1);

      await db.passUntil(call, 70);

      expect(db.logged).toEqual(['connections_closed not_working']);
      expect(await db.jobs.get('none')).toBeNull();
    });
  }
});
