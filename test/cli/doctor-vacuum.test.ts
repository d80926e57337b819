// Compares `doctor` with a real VACUUM. The server is this file's own, because transactions and slots affect all its databases.
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import pg from 'pg';
import { asNobody, freePort, PostgresServer } from '../../scripts/postgres-server.ts';
import type { Finding } from '../../src/cli/doctor/check.ts';
import { compareIds } from '../../src/cli/doctor/transaction-ids.ts';
import { jobEntities, Jobs } from '../../src/index.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { aSubmission, ManualClock, type TestJobs } from '../support/builders.ts';
import { closeOrm, createTables, drivers, openOrm } from '../support/orm.ts';
import { Operator } from './support/operator.ts';

test('transaction ids are compared across their wraparound', () => {
  expect(compareIds(2 ** 32 - 1, 3)).toBeLessThan(0);
  expect(compareIds(3, 2 ** 32 - 1)).toBeGreaterThan(0);
});

const snapshot = 'begin isolation level repeatable read; select count(*) from pg_class';
const write = 'begin; insert into note values (1)';
const holdsBack = expect.stringContaining('prevents vacuum');
const minute = 60_000_000;

if (drivers.includes('postgresql')) {
  describe('doctor on postgresql', () => {
    const root = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-vacuum-'));
    const folder = path.join(root, 'primary');
    const clock = new ManualClock();
    const cleanups: Array<() => unknown> = [];
    let server: PostgresServer;
    let admin: pg.Client;
    let owner: TestJobs;
    let app: TestJobs;

    beforeAll(async () => {
      fs.chmodSync(root, 0o755);
      PostgresServer.initialise(folder);
      server = await PostgresServer.start(folder, {
        fsync: 'off',
        wal_level: 'logical',
        max_prepared_transactions: '1',
        // With `pg_catalog` last, `setClock()` can replace `clock_timestamp()`.
        search_path: 'public,pg_catalog',
      });
      admin = new pg.Client(server.url);
      await admin.connect();
      owner = await open('postgres');
      await createTables(owner.orm);
      await admin.query('create database other');
      await admin.query(`create role app login; grant usage on schema queue to app;
        grant select, insert, update, delete on all tables in schema queue to app;
        create table note (n int); create table probe (n int) with (autovacuum_enabled = off)`);
      await session('create table note (n int)', { database: 'other' });
      app = await open('app');
    });
    beforeEach(async () => {
      await admin.query(`truncate queue.durable_job, queue.durable_inbox_message, queue.durable_outbox_message,
        queue.durable_job_statistics cascade`);
      await setClock(0);
    });
    afterEach(async () => {
      for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
      await eventually(async () => !(await exists(`pg_stat_activity where application_name in ('held', 'standby')`)));
      await admin.query('select pg_drop_replication_slot(slot_name) from pg_replication_slots');
    });
    afterAll(async () => {
      await Promise.all([closeOrm(owner.orm), closeOrm(app.orm), admin.end()]);
      await server.stop();
      fs.rmSync(root, { recursive: true });
    });

    async function open(user: string): Promise<TestJobs> {
      const options = { clientUrl: server.url.replace('//postgres', `//${user}`), dbName: 'postgres', schema: 'queue' };
      const orm = await openOrm('postgresql', jobEntities, options as never);
      const jobs = new Jobs({ orm, clock, notifications: false });

      return { driver: 'postgresql', orm, jobs, store: jobs.store, clock };
    }

    /** Runs statements in a session that stays open until the test ends. */
    async function session(sql: string, { on = { url: server.url }, database = 'postgres' } = {}) {
      const client = new pg.Client({
        connectionString: on.url.replace(/postgres$/, database),
        application_name: 'held',
      });
      await client.on('error', () => {}).connect();
      const { pid } = (await client.query('select pg_backend_pid() as pid')).rows[0];
      cleanups.push(() => client.end());
      await client.query(sql);

      return { client, pid: pid as number };
    }

    async function exists(from: string): Promise<boolean> {
      return (await admin.query(`select from ${from}`)).rowCount! > 0;
    }

    /** Stops the clocks of the server and of `doctor` at an offset from the real time. */
    async function setClock(offset: number): Promise<void> {
      const { rows } = await admin.query('select (extract(epoch from now()) * 1e6)::bigint as now');
      clock.set(Number(rows[0].now) + offset);
      await admin.query(`create or replace function public.clock_timestamp() returns timestamptz language sql
        as 'select to_timestamp(${clock.now()} / 1e6)'`);
    }

    /** What began before this call is then over five minutes old, and what begins after it is not. */
    const passFiveMinutes = () => setClock(5 * minute);

    const traces = {
      job: async (at: number) => {
        await owner.jobs.submit(aSubmission());
        await admin.query(
          `update queue.durable_job set state = 'succeeded', finished_at = ${at} where state = 'queued'`,
        );
      },
      receipt: (at: number) =>
        admin.query(`insert into queue.durable_inbox_message
          (message_id, consumer, name, version, content_hash, state, failure_count, received_at, finished_at)
          values ('${at}', 'billing', 'order.paid', '1', repeat('0', 64), 'processed', 0, ${at}, ${at})`),
      'sent message': async (at: number) => {
        await owner.orm.em
          .fork()
          .transactional(em => owner.jobs.outbox.add(em, { id: 'm', name: 'paid', version: '1', content: '1' }));
        await admin.query(`update queue.durable_outbox_message set state = 'sent', finished_at = ${at}`);
      },
      'statistics period': (at: number) =>
        admin.query(`insert into queue.durable_job_statistics values (${at - 7 * minute}, 'executor', '[]')`),
    };

    async function finishJob(): Promise<void> {
      await setClock(0);
      await traces.job(clock.now());
    }

    async function vacuumRemovesRows(beforeVacuum?: () => Promise<unknown>): Promise<boolean> {
      await admin.query('truncate probe; insert into probe values (1)');
      await admin.query('delete from probe');
      await beforeVacuum?.();
      await admin.query('vacuum probe');

      return exists(`pg_class where relname = 'probe' and pg_relation_size(oid) = 0`);
    }

    async function doctor(as: TestJobs): Promise<{ code: number; said: Finding[] }> {
      const { code, out } = await new Operator(as).types('doctor', '--json');
      const {
        findings,
        advice = [],
        skipped,
      } = JSON.parse(out).checks.find(({ check }: { check: string }) => check === 'nothing holds back vacuum');
      expect(skipped).toBeNull();

      return { code, said: [...findings, ...advice] };
    }

    const nothing = { code: 0, said: [] };
    const advice = (text: string) => ({
      code: 0,
      said: [{ level: 'advice', problem: expect.stringMatching(`${text}.*prevents vacuum`) }],
    });

    test("fails for its own role's snapshot after five minutes, and its remedy frees vacuum", async () => {
      await session(snapshot);
      expect(await doctor(owner)).toEqual(nothing);

      await passFiveMinutes();
      const { code, said } = await doctor(owner);

      expect({ code, said }).toMatchObject({ code: 1, said: [{ level: 'risky', problem: holdsBack }] });
      expect(await vacuumRemovesRows()).toBe(false);
      await admin.query(said[0]!.remedy![0]!);
      await eventually(() => vacuumRemovesRows());
    });

    test.each(Object.entries(traces))("advises about another role's snapshot, dated by a %s", async (_, leave) => {
      const { pid } = await session(snapshot);
      await leave(clock.now());
      expect(await doctor(app)).toEqual(nothing);

      await passFiveMinutes();
      await admin.query('vacuum freeze queue.durable_job');

      expect(await doctor(app)).toMatchObject(advice(`pid ${pid}`));
      expect(await vacuumRemovesRows()).toBe(false);
    });

    test("ignores another role's recent snapshot, although a statistics period was written since", async () => {
      await finishJob();
      await passFiveMinutes();
      await session(snapshot);
      await admin.query(`insert into queue.durable_job_statistics values (${clock.now() - 6 * minute}, 'e', '[]')`);

      expect(await doctor(app)).toEqual(nothing);
    });

    test("doesn't date a snapshot by a row that is days old, whose transaction id may have wrapped around", async () => {
      await session(snapshot);
      await traces.job(clock.now() - 2 * 24 * 60 * minute);

      expect(await doctor(app)).toEqual(nothing);
    });

    test("dates a snapshot by another table if it can't read the jobs", async () => {
      const { pid } = await session(snapshot);
      await traces.receipt(clock.now());
      await admin.query('revoke select on queue.durable_job from app');
      cleanups.push(() => admin.query('grant select on queue.durable_job to app'));
      await passFiveMinutes();

      expect((await doctor(app)).said).toMatchObject(advice(`pid ${pid}`).said);
    });

    test('advises about a forgotten transaction that has written, but not about the queries that run beside it', async () => {
      const { pid } = await session(write);
      await finishJob();
      await passFiveMinutes();
      expect(await vacuumRemovesRows()).toBe(false);
      await session(snapshot);

      expect(await doctor(owner)).toMatchObject(advice(`pid ${pid}`));
      expect(await doctor(app)).toMatchObject(advice(`pid ${pid}`));
    });

    test('advises about a write in another database, which holds back vacuum only beside a query here', async () => {
      await session(write, { database: 'other' });
      await finishJob();
      await passFiveMinutes();

      for (const role of [owner, app]) {
        const result = await doctor(role);
        expect(result).toMatchObject(advice('in database other'));
        expect(JSON.stringify(result)).not.toContain('pg_terminate_backend');
      }
      expect(await vacuumRemovesRows()).toBe(true);
      expect(await vacuumRemovesRows(() => session(snapshot))).toBe(false);
    });

    test('ignores a report in another database, even if it has just written', async () => {
      const { client } = await session(snapshot, { database: 'other' });
      await finishJob();
      await passFiveMinutes();

      expect([await doctor(owner), await doctor(app)]).toEqual([nothing, nothing]);
      expect(await vacuumRemovesRows()).toBe(true);

      await traces.receipt(clock.now() - minute);
      await client.query('insert into note values (1)');
      expect([await doctor(owner), await doctor(app)]).toEqual([nothing, nothing]);
    });

    test('ignores an old READ COMMITTED transaction whose snapshot is recent', async () => {
      const { client } = await session('begin; select 1');
      await passFiveMinutes();
      await traces.job(clock.now() - minute);

      expect(await vacuumRemovesRows(() => client.query('declare reading cursor for select * from note'))).toBe(true);
      expect(await doctor(owner)).toEqual(nothing);
    });

    test('still fails for a snapshot behind several older writers', async () => {
      for (const sql of [write, write, write, write]) await session(sql);
      await session(snapshot);
      await passFiveMinutes();

      const { code, said } = await doctor(owner);

      expect(code).toBe(1);
      expect(said.map(({ level }) => level)).toEqual(['risky', 'advice', 'advice', 'advice']);
    });

    test('reports a parallel query once', async () => {
      const { client, pid } = await session(`create table wide as select generate_series(1, 10) as n;
        set parallel_setup_cost = 0; set parallel_tuple_cost = 0; set min_parallel_table_scan_size = 0;
        set parallel_leader_participation = off`);
      const running = client.query('select from wide where pg_sleep(60 * n) is null').catch(() => {});
      cleanups.push(() => Promise.all([admin.query(`select pg_cancel_backend(${pid})`), running]));
      await eventually(() => exists(`pg_stat_activity where leader_pid = ${pid} and wait_event = 'PgSleep'`));
      await passFiveMinutes();

      expect((await doctor(owner)).said).toMatchObject([{ problem: expect.stringContaining(`pid ${pid}`) }]);
    });

    test('ignores a long vacuum and an autovacuum worker', async () => {
      const slowly = 'autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1';
      await admin.query(`create table manual with (autovacuum_enabled = off) as select generate_series(1, 100000);
        create table automatic with (${slowly}, autovacuum_vacuum_insert_threshold = -1) as select generate_series(1, 100000)`);
      const { client, pid } = await session('set vacuum_cost_delay = 100; set vacuum_cost_limit = 1');
      const running = client.query('vacuum manual').catch(() => {});
      cleanups.push(() => Promise.all([admin.query(`select pg_cancel_backend(${pid})`), running]));
      await eventually(() => exists(`pg_stat_progress_vacuum where pid = ${pid}`));
      expect(await vacuumRemovesRows()).toBe(true);

      await configure('autovacuum_naptime', '1');
      cleanups.push(async () => {
        await admin.query(`select pg_cancel_backend(pid) from pg_stat_progress_analyze; drop table automatic`);
      });
      await eventually(() => exists(`pg_stat_progress_analyze where relid = 'automatic'::regclass`));
      await finishJob();
      await passFiveMinutes();

      expect([await doctor(owner), await doctor(app)]).toEqual([nothing, nothing]);
    });

    async function configure(name: string, value: string): Promise<void> {
      const alter = async (change: string) => {
        await admin.query(`alter system ${change}`);
        await admin.query('select pg_reload_conf()');
      };
      await alter(`set ${name} = ${value}`);
      cleanups.push(() => alter(`reset ${name}`));
    }

    test('fails for a prepared transaction, but not for the queries that run beside it', async () => {
      await session(`${write}; prepare transaction 'order 1'`);
      cleanups.push(() => admin.query(`rollback prepared 'order 1'`));
      await finishJob();
      await passFiveMinutes();
      expect(await vacuumRemovesRows()).toBe(false);
      await session(snapshot);

      expect(await doctor(app)).toMatchObject({
        code: 1,
        said: [{ problem: holdsBack, remedy: [`rollback prepared 'order 1'`] }],
      });
    });

    test("escapes the control characters of a session's role", async () => {
      await admin.query(`create role "a\u001b[2J\nb" login`);
      const client = new pg.Client({ host: admin.host, port: admin.port, database: 'postgres', user: 'a\u001b[2J\nb' });
      await client.connect();
      cleanups.push(() => client.end());
      await client.query(snapshot);
      await passFiveMinutes();

      const { out } = await new Operator(owner).types('doctor');

      expect(out).toMatch(/\(a.+\[2J.+b, idle in transaction/);
      expect(out).not.toContain('\u001b');
    });

    test("doesn't blame an inactive logical slot for dead rows, and first advises starting its connector", async () => {
      await admin.query(`select pg_create_logical_replication_slot('cdc', 'pgoutput')`);

      const { code, said } = await doctor(app);

      expect(await vacuumRemovesRows()).toBe(true);
      expect(said).toMatchObject([{ problem: expect.stringMatching(/'cdc' is inactive. The server keeps WAL/) }]);
      expect(said[0]!.remedy).toEqual([expect.stringMatching(/^Start/), expect.stringMatching(/^Only if.*pg_drop/)]);
      expect(code).toBe(1);
    });

    async function startStandby(...backupOptions: string[]) {
      const { rows } = await admin.query(`select setting from pg_config where name = 'BINDIR'`);
      const program = (name: string) => path.join(rows[0].setting, name);
      const data = fs.mkdtempSync(path.join(root, 'standby-'));
      const user = asNobody(data);
      if (user.uid !== undefined) fs.chownSync(data, user.uid, user.gid!);
      const source = `${server.url}?application_name=standby`;
      const backup = ['-d', source, '-D', data, '-R', '--checkpoint=fast', '--no-sync', ...backupOptions];
      execFileSync(program('pg_basebackup'), backup, user);

      const port = await freePort();
      const settings = [
        `--port=${port}`,
        '--listen_addresses=127.0.0.1',
        '--unix_socket_directories=',
        '--fsync=off',
        '--max_prepared_transactions=1',
        '--hot_standby_feedback=on',
      ];
      const child = spawn(program('postgres'), ['-D', data, ...settings], { ...user, stdio: 'ignore' });
      const exited = once(child, 'exit');
      const crash = () => (child.kill('SIGQUIT'), exited);
      cleanups.push(crash);
      const url = `postgresql://postgres@127.0.0.1:${port}/postgres`;
      await eventually(() => session('select 1', { on: { url } }).catch(() => null));

      return { url, crash };
    }

    test('advises about a report on a standby with hot_standby_feedback', async () => {
      await session(snapshot, { on: await startStandby() });
      await eventually(() => exists('pg_stat_replication where backend_xmin is not null'));
      await finishJob();
      expect(await doctor(app)).toEqual(nothing);

      await passFiveMinutes();

      expect(await doctor(owner)).toMatchObject(advice('A standby'));
      expect(await doctor(app)).toMatchObject(advice('A standby'));
      expect(await vacuumRemovesRows()).toBe(false);
    });

    test("advises about a standby's slot, fails once it is inactive, and ignores it once it is lost", async () => {
      await admin.query(`select pg_create_physical_replication_slot('replica', true)`);
      const standby = await startStandby('--slot=replica');
      await session(snapshot, { on: standby });
      await eventually(() => exists('pg_replication_slots where xmin is not null'));
      await finishJob();
      await passFiveMinutes();
      expect(await doctor(app)).toMatchObject(advice('A standby'));
      expect(await vacuumRemovesRows()).toBe(false);

      await standby.crash();
      await eventually(() => exists('pg_replication_slots where not active'));
      expect(await doctor(app)).toMatchObject({ code: 1, said: [{ level: 'risky', problem: holdsBack }] });
      expect(await vacuumRemovesRows()).toBe(false);

      await configure('max_slot_wal_keep_size', '0');
      await eventually(async () => {
        await admin.query('insert into note values (1); select pg_switch_wal(); checkpoint');
        return exists(`pg_replication_slots where wal_status = 'lost' and restart_lsn is null`);
      });
      expect(await doctor(app)).toEqual(nothing);
      expect(await vacuumRemovesRows()).toBe(true);
    });
  });
}
