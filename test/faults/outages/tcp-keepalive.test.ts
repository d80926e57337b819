import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import fs from 'node:fs';
import net from 'node:net';
import vm from 'node:vm';
import { readAside } from '../../../src/adapter/connection/side-connection.ts';
import { defineJob, jobEntities, Jobs } from '../../../src/index.ts';
import { samplesOf } from '../../project/docs/support/pages.ts';
import {
  createOrm,
  dbNameOf,
  drivers,
  dropOrm,
  isMysql,
  mikroOrmMajor,
  openOrm,
  type TestOrm,
} from '../../support/orm.ts';
import { until } from '../../support/until.ts';

const page = 'docs/tcp-keepalive.md';
const [forPg, forMysql] = samplesOf(page).map(({ code }) => code);
const [behindPooler, onPostgresql, onMariadb] = samplesOf(page, 'sql').map(({ code }) => code);

const slow = defineJob<null>()({ name: 'slow', timeout: '1s' });
const poolSize = 4;

describe.each(drivers.filter(driver => driver !== 'sqlite'))(`${page} on %s`, driver => {
  const sleep = isMysql(driver) ? 'select sleep(300)' : 'select pg_sleep(300)';
  const sleepers = isMysql(driver)
    ? `select 1 from information_schema.processlist where db = database() and info like 'select sleep%'`
    : `select 1 from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'`;
  let admin: TestOrm;
  let sockets: ObservedSocket[];

  beforeEach(async () => {
    admin = await createOrm(driver, [...jobEntities], { pool: { min: 1, max: 1 } });
    await admin.em.execute('select 1');
    sockets = observeSockets();
  });
  afterEach(async () => {
    jest.restoreAllMocks();
    await dropOrm(admin);
  });

  /** Fills the pool, so that every later socket is outside it. */
  async function init(options: object): Promise<TestOrm> {
    const pool = { min: poolSize, max: poolSize };
    const orm = await openOrm(driver, [...jobEntities], { ...options, pool, dbName: dbNameOf(admin) });
    const forks = Array.from({ length: poolSize }, () => orm.em.fork());
    for (const em of forks) await em.begin();
    for (const em of forks) await em.commit();

    return orm;
  }

  function initAsDocumented(): Promise<TestOrm> {
    const connection: object = vm.runInThisContext(
      `() => { ${isMysql(driver) ? forMysql : forPg} return connection; }`,
    )();

    return init({ driverOptions: mikroOrmMajor === 7 ? connection : { connection } });
  }

  async function expectNewSocketsToProbe(): Promise<void> {
    await until(() => sockets.length > 0);
    expect(sockets.splice(0).filter(({ probeInS }) => probeInS > 30)).toEqual([]);
  }

  test('without the settings, the pool has no keepalive timer of 30 s', async () => {
    await init({});

    expect(sockets.at(-1)!.probeInS).toBeGreaterThan(30);
  });

  test.each([
    ['in job.transactional()', true],
    ['outside a transaction', false],
  ])('the settings reach all sessions, also when a statement is cancelled %s', async (_, inTransaction) => {
    const orm = await initAsDocumented();
    await expectNewSocketsToProbe();

    const jobs = new Jobs({ orm, logger: { info() {}, warn() {}, error() {} } });
    const run = async (em: TestOrm['em']) => void (await em.execute(sleep));
    const handler = jobs.handler(slow, job => (inTransaction ? job.transactional(run) : run(job.em)));
    const executor = jobs.executor({ handlers: [handler], concurrency: 1, abortGrace: 100 });
    await executor.start();
    if (isMysql(driver)) await readAside(orm.em, { sql: 'select 1', params: [] });
    await expectNewSocketsToProbe();

    // A job that times out before its statement is seen is replaced.
    const isSleeping = async () => (await admin.em.execute(sleepers)).length > 0;
    await until(async () => {
      await jobs.submit(slow.create(null, { dedupe: { key: 'one' } }));
      return isSleeping();
    });
    await until(async () => !(await isSleeping()));
    await executor.stop();
    // PostgreSQL's cancel request gets no reply, and its socket has a time limit instead of keepalive.
    if (isMysql(driver)) await expectNewSocketsToProbe();
  });

  /** The timer is hidden until the client has acknowledged the last reply. */
  async function serverProbeInS(): Promise<number> {
    const { clientPort, serverPort } = sockets.at(-1)!;
    let seconds = Infinity;
    await until(async () => (seconds = secondsUntilProbe(serverPort, clientPort)) < Infinity);

    return seconds;
  }

  if (driver === 'postgresql') {
    test('the limit for idle transactions reaches new sessions', async () => {
      await admin.em.execute(behindPooler!.replaceAll('shop', dbNameOf(admin)));

      const [row] = await (await init({})).em.execute('show idle_in_transaction_session_timeout');

      expect(row).toEqual({ idle_in_transaction_session_timeout: '1min' });
    });

    test("the server's settings reach its sockets", async () => {
      await admin.em.execute(onPostgresql!.replaceAll('shop', dbNameOf(admin)));

      const orm = await init({});

      expect(await serverProbeInS()).toBeLessThanOrEqual(30);
      expect(await orm.em.execute('show tcp_user_timeout')).toEqual([{ tcp_user_timeout: '60000' }]);
    });
  }

  if (driver === 'mariadb') {
    test("the server's settings reach its sockets", async () => {
      await admin.em.execute(onMariadb!);

      await init({}).finally(() => admin.em.execute(onMariadb!.replace(/\d+/g, 'default')));

      expect(await serverProbeInS()).toBeLessThanOrEqual(30);
    });
  }

  if (driver === 'mysql') {
    test('the server uses keepalive, and has no variables for it', async () => {
      await init({});

      expect(await serverProbeInS()).toBeGreaterThan(30);
      expect(await admin.em.execute(`show variables like '%keepalive%'`)).toEqual([]);
    });
  }
});

interface ObservedSocket {
  readonly clientPort: number;
  readonly serverPort: number;
  readonly probeInS: number;
}

/** Reads each new socket's timer at the server's first bytes, because a connection that cancels a statement closes at once. */
function observeSockets(): ObservedSocket[] {
  const sockets: ObservedSocket[] = [];
  const { connect } = net.Socket.prototype;

  jest.spyOn(net.Socket.prototype, 'connect').mockImplementation(function (this: net.Socket, ...args) {
    this.prependOnceListener('data', () => {
      const [clientPort, serverPort] = [this.localPort!, this.remotePort!];
      sockets.push({ clientPort, serverPort, probeInS: secondsUntilProbe(clientPort, serverPort) });
    });
    return connect.apply(this, args);
  });

  return sockets;
}

/** Infinity if the kernel shows no keepalive timer (type 02) for this established connection (state 01). */
function secondsUntilProbe(localPort: number, remotePort: number): number {
  const hex = (port: number) => port.toString(16).padStart(4, '0');
  const row = new RegExp(`:${hex(localPort)} \\w+:${hex(remotePort)} 01 \\S+ 02:(\\w+)`, 'i');
  const read = () => row.exec(fs.readFileSync('/proc/net/tcp', 'utf8'))?.[1];
  // A read can skip a row while other sockets close.
  const hundredths = read() ?? read();

  return hundredths === undefined ? Infinity : parseInt(hundredths, 16) / 100;
}
