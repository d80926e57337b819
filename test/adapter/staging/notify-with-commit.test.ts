import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { setTimeout as timer } from 'node:timers/promises';
import pg from 'pg';
import { clientPoolOf } from '../../../src/adapter/patches/client-pool.ts';
import { sha256 } from '../../../src/core/basics/text.ts';
import { defineJob, jobEntities, Jobs } from '../../../src/index.ts';
import { Log } from '../../executor/support/log.ts';
import { PostgresProxy } from '../../faults/outages/support/postgres-proxy.ts';
import { PgBouncer } from '../../poolers/support/pgbouncer.ts';
import { describeWith } from '../../support/describe-with.ts';
import { untilBlocked } from '../../support/lock-waits.ts';
import {
  closeOrm,
  createOrm,
  dbNameOf,
  drivers,
  dropOrm,
  mikroOrmMajor,
  openOrm,
  postgresUrl,
  type TestOrm,
} from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { tablesPerTenant } from '../tables/schemas.ts';

const step = defineJob<object>()({ name: 'step' });
const channel = `durable_job_${sha256('"public"."durable_job"').slice(0, 16)}`;

/**
 * The real queue and lock of NOTIFY are server-wide, and other tests share the server. So a function ahead of
 * `pg_notify` in the search path runs the statement in `fault`, if it is called in a commit's round trip. Without a
 * fault it lifts the lock timeout, which a notification of another test could otherwise trigger.
 */
const fixtures = `
  create table fault (statement text);
  create table once (id int unique deferrable initially deferred);
  create table slow_commit (id int);
  create function wait() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(1); return null; end';
  create constraint trigger wait after insert on slow_commit initially deferred for each row execute function wait();
  create table patient (id int);
  create function lift() returns trigger language plpgsql as 'begin set local lock_timeout = 0; return null; end';
  create constraint trigger lift after insert on patient initially deferred for each row execute function lift();
  create function public.pg_notify(channel text, payload text) returns void language plpgsql as $$
  begin
    if current_query() like '%lock_timeout%' then
      execute coalesce((select statement from fault), 'insert into patient values (1)');
    end if;
    perform pg_catalog.pg_notify(channel, payload);
  end $$`;

describe.each(drivers.filter(driver => driver === 'postgresql'))('on %s', () => {
  let direct: TestOrm;
  let observer: pg.Client;
  /** The queues that notifications have named, in order. */
  const notified: string[] = [];
  const cleanUps: Array<() => Promise<unknown>> = [];

  beforeAll(async () => {
    direct = await createOrm('postgresql', jobEntities);
    observer = new pg.Client({
      connectionString: Object.assign(new URL(postgresUrl()), { pathname: `/${dbNameOf(direct)}` }).href,
    });
    observer.on('notification', ({ payload }) => {
      const { lanes = [] } = JSON.parse(payload!) as { lanes?: Array<{ queue: string }> };
      notified.push(...lanes.map(({ queue }) => queue));
    });
    await observer.connect();
    await observer.query(`${fixtures}; listen ${channel}`);
    await observer.query(`alter database ${dbNameOf(direct)} set search_path = public, pg_catalog`);
  });
  afterEach(async () => {
    await observer.query('select pg_advisory_unlock_all()');
    for (const cleanUp of cleanUps.splice(0)) await cleanUp();
    await observer.query('delete from fault; delete from once; delete from durable_job');
    notified.length = 0;
  });
  afterAll(async () => {
    await observer.end();
    await dropOrm(direct);
  });

  describe.each(['stage', 'submit'] as const)('%s()', call => {
    test('sends one notification, in the same write as the commit', async () => {
      const app = await application();

      await app[call]('a');
      await app.settle();

      expect(app.notifications()).toEqual(['pipelined']);
      expect(notified).toEqual(['a']);
    });

    test('succeeds if the connection breaks between the commit and the notification', async () => {
      const app = await application();
      app.proxy.cutsAfterCommitReply = () => app.notifications().length > 0;

      await app[call]('a');

      expect(app.notifications()[0]).toBe('pipelined');
      expect(await storedQueues()).toEqual(['a']);
    });

    test('succeeds if the backend is terminated between the commit and the notification', async () => {
      const app = await application();
      await failWith('select pg_terminate_backend(pg_backend_pid()), pg_sleep(60)');

      await app[call]('a');

      expect(app.notifications()[0]).toBe('pipelined');
      expect(await storedQueues()).toEqual(['a']);
    });

    test('succeeds if the notification fails, as on a full queue, and sends it again', async () => {
      const app = await application();
      await failWith(`do $$ begin raise 'too many notifications in the NOTIFY queue' using errcode = '54000'; end $$`);

      await app[call]('a');

      await until(() => notified.includes('a'));
      expect(app.notifications()).toEqual(['pipelined', 'alone']);
      expect(app.log.troubles).toEqual([]);
    });

    test('returns while the notification still waits, and the next statement gets its own result', async () => {
      const app = await application();
      await observer.query('select pg_advisory_lock(1)');
      await failWith('select pg_advisory_xact_lock(1)');

      await app[call]('a');
      await untilBlocked(direct);

      expect(await storedQueues()).toEqual(['a']);
      expect(notified).toEqual([]);
      const next = app.execute('select 7 as n');
      await observer.query('select pg_advisory_unlock(1)');
      expect(await next).toEqual([{ n: 7 }]);
    });
  });

  test('a notification gives up the connection if its commit waits for a lock, and is sent again', async () => {
    const app = await application();
    await observer.query('select pg_advisory_lock(1)');
    await failWith('insert into slow_commit values (1)');

    await app.stage('a');

    await until(() => notified.includes('a'));
    expect(app.notifications()).toEqual(['pipelined', 'alone']);
  });

  test('a notification that exceeds statement_timeout does not fail the commit, and is sent again', async () => {
    const app = await application();
    await failWith('select pg_sleep(60)');

    await app.stage('a', em => em.execute('set statement_timeout = 300'));

    await until(() => notified.includes('a'));
  });

  test('no notification precedes a slow commit', async () => {
    const app = await application();
    await observer.query('select pg_advisory_lock(1)');

    const committed = app.stage('a', em => em.execute('insert into slow_commit values (1)'));
    await untilBlocked(direct);

    expect(app.notifications()).toEqual(['pipelined']);
    expect(await storedQueues()).toEqual([]);
    expect(notified).toEqual([]);
    await observer.query('select pg_advisory_unlock(1)');
    await committed;
    await until(() => notified.includes('a'));
  });

  const failures: Array<[string, (em: EntityManager) => Promise<unknown>]> = [
    ['a deferred constraint', em => em.execute('insert into once values (1), (1)')],
    [
      'an aborted transaction',
      async em => {
        const client = await clientOf(em, () => em.execute('select 1 / 0').catch(() => {}));
        // `pg` reports an error before the server is ready again, and no notification follows a commit that is queued.
        await until(() => client.readyForQuery);
      },
    ],
    [
      'a serialization failure',
      async em => {
        await em.execute('insert into once select count(*) + 1 from once');
        await observer.query(
          'begin isolation level serializable; insert into once select count(*) + 9 from once; commit',
        );
      },
    ],
  ];

  test.each(failures)('a commit that fails on %s ends as it does without notifications', async (_, work) => {
    const [app, plain] = [await application(), await application({ notifications: false })];
    const outcomeOf = ({ stage }: typeof app) => {
      return stage('a', work, { isolationLevel: 'serializable' }).then(
        () => 'resolved',
        ({ name, code }: Error & { code?: string }) => ({ name, code }),
      );
    };

    expect(await outcomeOf(app)).toEqual(await outcomeOf(plain));

    expect(app.notifications()).toEqual(['pipelined']);
    expect(await storedQueues()).toEqual([]);
    expect(await app.execute('select 7 as n')).toEqual([{ n: 7 }]);
  });

  test('a statement that is queued as soon as the commit has failed gets its own result', async () => {
    const app = await application();
    let next: Promise<pg.QueryResult> | undefined;
    await instrument(app.orm, (client, send) => {
      client.connection.once('errorMessage', () => void (next = client.query('select 7 as n')));
      return send();
    });

    const em = app.orm.em.fork();
    await em.begin();
    await app.jobs.stage(em, step.create({}));
    await em.execute('insert into once values (1), (1)');

    await expect(em.commit()).rejects.toThrow('duplicate');
    const { rows } = await next!;
    await em.rollback().catch(() => {});

    expect(app.notifications()).toEqual(['pipelined']);
    expect(rows).toEqual([{ n: 7 }]);
  });

  test("in pg's pipeline mode, a statement that is sent before the commit's reply gets its own result", async () => {
    const mode = { pipeline: true };
    const app = await application({ orm: { driverOptions: mikroOrmMajor === 6 ? { connection: mode } : mode } });
    let next: Promise<pg.QueryResult> | undefined;
    await instrument(app.orm, (client, send) => {
      queueMicrotask(() => void (next = client.query('select 7 as n')));
      return send();
    });

    await app.stage('a');

    expect((await next!).rows).toEqual([{ n: 7 }]);
    await until(() => notified.includes('a'));
  });

  test('a commit that exceeds query_timeout fails with that error, and later statements get their own results', async () => {
    const timeout = { query_timeout: 1000 };
    const app = await application({ orm: { driverOptions: mikroOrmMajor === 6 ? { connection: timeout } : timeout } });
    await observer.query('select pg_advisory_lock(1)');

    const committed = app.stage('a', em => em.execute('insert into slow_commit values (1)'));

    await expect(committed).rejects.toThrow('Query read timeout');
    await observer.query('select pg_advisory_unlock(1)');
    expect(app.notifications()).toEqual(['pipelined']);
    expect(await app.execute('select 7 as n')).toEqual([{ n: 7 }]);
  });

  test('a submit() that is retried as plain SQL notifies after its last try', async () => {
    const app = await application();
    await observer.query(`
      create sequence tries;
      create function refuse() returns trigger language plpgsql as $$
        begin if nextval('tries') = 1 then raise invalid_sql_statement_name; end if; return new; end $$;
      create trigger refuse before insert on durable_job for each row execute function refuse()`);
    cleanUps.push(() => observer.query('drop function refuse cascade'));

    await app.submit('a');

    await until(() => app.notifications().length === 2);
  });

  test('a submit() that needs a transaction does not notify inside it', async () => {
    await observer.query(`alter database ${dbNameOf(direct)} set default_transaction_isolation = serializable`);
    cleanUps.push(() => observer.query(`alter database ${dbNameOf(direct)} reset default_transaction_isolation`));
    const app = await application();

    await app.submit('a');
    await until(() => notified.includes('a'));

    expect(app.notifications()).toEqual(['alone']);
  });

  test('no setting stays on the connection', async () => {
    const app = await application();
    const settings = `select current_setting('lock_timeout') as a, current_setting('synchronous_commit') as b`;

    await app.stage('a');

    expect(await app.execute(settings)).toEqual((await observer.query(settings)).rows);
  });

  test('a transaction without jobs, and one that is rolled back, send no notification', async () => {
    const app = await application();
    await app.stage('a');
    await app.settle();
    app.writes.length = 0;

    await app.orm.em.fork().transactional(em => em.execute('select 1'));
    expect(app.writes.map(write => write.slice(5, -1).toLowerCase().replace(';', ''))).toEqual([
      'begin',
      'select 1',
      'commit',
    ]);

    await expect(app.stage('b', () => Promise.reject(new Error('no')))).rejects.toThrow('no');
    expect(app.notifications()).toEqual([]);
  });

  test('a job that is staged in a savepoint is announced with the outermost commit', async () => {
    const app = await application();

    await app.orm.em.fork().transactional(async em => {
      await em.transactional(inner => app.jobs.stage(inner, step.create({}, { queue: 'a' })));
      expect(app.notifications()).toEqual([]);
    });
    await app.settle();

    expect(app.notifications()).toEqual(['pipelined']);
    expect(notified).toEqual(['a']);
  });

  test('the jobs of two schemas and of two Jobs instances in one transaction are each announced once', async () => {
    const app = await application({ orm: tablesPerTenant });
    const second = new Jobs({ orm: app.orm, logger: app.log });
    await second.submit(step.create({}, { queue: 'warm-up' }));
    await observer.query('create schema tenant; create table tenant.durable_job (like durable_job including all)');
    await app.settle();
    notified.length = 0;

    await app.stage('a', async em => {
      await second.stage(em, step.create({}, { queue: 'b' }));
      em.schema = 'tenant';
      await app.jobs.stage(em, step.create({}, { queue: 'c' }));
    });
    await until(() => notified.length >= 3);
    await app.settle();

    expect(notified.sort()).toEqual(['a', 'b', 'c']);
  });

  test('the query log and onQuery see the same statements as without notifications', async () => {
    const seenWith = async (notifications: boolean) => {
      const seen: string[] = [];
      const see = (text: string) => (seen.push(text.trim().split(/\s+/).slice(0, 2).join(' ')), text);
      const app = await application({ notifications, orm: { debug: ['query'], logger: see, onQuery: see } });
      seen.length = 0;
      await app.stage('a');
      await app.settle();

      return seen;
    };

    expect(await seenWith(true)).toEqual(await seenWith(false));
  });

  test('nothing follows a statement that instrumentation sends ahead of the commit', async () => {
    const app = await application();
    await instrument(app.orm, (client, send) => client.query('select 1').then(send));

    await app.stage('a');
    await until(() => notified.includes('a'));

    expect(app.notifications()).toEqual(['alone']);
  });

  test('the ORM can be closed while the notification is in flight', async () => {
    const app = await application();

    await app.stage('a');
    await closeOrm(app.orm);

    expect(app.notifications()).toEqual(['pipelined']);
    expect(app.log.troubles).toEqual([]);
  });

  describeWith('pgbouncer', PgBouncer.isInstalled)('behind PgBouncer in transaction mode', () => {
    test('a notification waits for the reply to the commit', async () => {
      const bouncer = await PgBouncer.start(postgresUrl());
      const app = await application({ server: bouncer.url });
      cleanUps.push(() => bouncer.stop());

      await app.stage('a');
      await until(() => notified.includes('a'));

      expect(app.notifications()).toEqual(['alone']);
    });
  });

  /** An application with one connection, on which earlier commits have named the channel and ruled out a pooler. */
  async function application({ server = postgresUrl(), notifications = true, orm: options = {} } = {}) {
    const proxy = await PostgresProxy.start(server);
    const orm = await openOrm('postgresql', jobEntities, {
      dbName: dbNameOf(direct),
      clientUrl: Object.assign(new URL(server), { hostname: '127.0.0.1', port: String(proxy.port) }).href,
      pool: { min: 0, max: 1 },
      logger: () => {},
      ...options,
    } as never);
    cleanUps.push(() => closeOrm(orm).then(() => proxy.stop()));
    const log = new Log();
    const jobs = new Jobs({ orm, notifications, logger: log });
    const writes: string[] = [];
    const app = {
      orm,
      jobs,
      log,
      proxy,
      writes,
      execute: (sql: string) => orm.em.fork().execute(sql),
      submit: (queue: string) => jobs.submit(step.create({}, { queue })),
      stage: (queue: string, work?: (em: EntityManager) => Promise<unknown>, transaction: object = {}) => {
        return orm.em.fork().transactional(async em => {
          await jobs.stage(em, step.create({}, { queue }));
          await work?.(em);
        }, transaction);
      },
      notifications: () => {
        const sent = writes.filter(write => write.includes('pg_notify('));
        return sent.map(write => (write.indexOf('select pg_notify(') > 5 ? 'pipelined' : 'alone'));
      },
      /** Waits for collected notifications. Timers fire in order, so each of these outlasts a pause that has begun. */
      settle: async () => {
        await timer(11);
        await timer(11);
        await orm.em.getConnection().execute('select 1');
        await observer.query('select 1');
      },
    };

    for (const call of ['submit', 'stage'] as const) {
      await app[call]('warm-up');
      await until(() => !notifications || notified.length > 0);
      await app.settle();
      notified.length = 0;
    }
    proxy.onRequest = data => void writes.push(data.toString('latin1'));

    return app;
  }

  /** Wraps each commit in the `Client.query()` of the ORM's own copy of `pg`, as instrumentation does. */
  async function instrument(orm: TestOrm, wrap: (client: pg.Client, send: () => unknown) => unknown): Promise<void> {
    const prototype = (await clientPoolOf(orm.em))!.Client.prototype as { query: (...args: unknown[]) => unknown };
    const { query } = prototype;
    prototype.query = function (this: pg.Client, ...args) {
      const send = () => query.apply(this, args);
      return /^commit;?$/i.test((args[0] as { text?: string }).text ?? String(args[0])) ? wrap(this, send) : send();
    };
    cleanUps.push(async () => (prototype.query = query));
  }

  /** The `pg` client on which `work` sends its first statement. */
  async function clientOf(em: EntityManager, work: () => Promise<unknown>): Promise<{ readyForQuery: boolean }> {
    const query = jest.spyOn((await clientPoolOf(em))!.Client.prototype, 'query');
    await work();
    const [client] = query.mock.contexts;
    query.mockRestore();

    return client as { readyForQuery: boolean };
  }

  async function failWith(statement: string): Promise<void> {
    await observer.query('insert into fault values ($1)', [statement]);
  }

  async function storedQueues(): Promise<string[]> {
    const { rows } = await observer.query<{ queue: string }>(`select queue from durable_job where queue <> 'warm-up'`);
    return rows.map(({ queue }) => queue);
  }
});
