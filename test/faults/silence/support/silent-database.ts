import { jest } from '@jest/globals';
import net from 'node:net';
import { silenceReportOf } from '../../../../src/adapter/silence/silence-report.ts';
import { jobEntities, Jobs } from '../../../../src/index.ts';
import { Log } from '../../../executor/support/log.ts';
import { PostgresProxy } from '../../outages/support/postgres-proxy.ts';
import { closeOrm, createOrm, dbNameOf, dropOrm, isMysql, openOrm, serverUrl } from '../../../support/orm.ts';
import type { Driver, TestOrm } from '../../../support/orm.ts';
import { until } from '../../../support/until.ts';
import { ManualTicks } from './manual-ticks.ts';

/** An application behind a proxy, whose watches run on virtual time. `admin` is connected directly. */
export class SilentDatabase {
  readonly log = new Log();
  readonly driver: Driver;
  readonly admin: TestOrm;
  readonly proxy: PostgresProxy;
  orm!: TestOrm;
  jobs!: Jobs<TestOrm['em']>;
  /** The sockets that the watches have opened. */
  readonly questions: net.Socket[] = [];
  #ticks!: ManualTicks;

  static async create(driver: Exclude<Driver, 'sqlite'>): Promise<SilentDatabase> {
    const admin = await createOrm(driver, [...jobEntities]);
    await admin.em.execute('create table account (id integer primary key, balance integer not null)');
    await admin.em.execute('insert into account values (1, 0)');

    return new SilentDatabase(driver, admin, await PostgresProxy.start(serverUrl(driver)));
  }

  private constructor(driver: Driver, admin: TestOrm, proxy: PostgresProxy) {
    this.driver = driver;
    this.admin = admin;
    this.proxy = proxy;

    const { connect } = net.Socket.prototype;
    const { questions } = this;
    jest.spyOn(net.Socket.prototype, 'connect').mockImplementation(function (this: net.Socket, ...args) {
      if (/adapter\/silence\//.test(wholeStack())) questions.push(this);
      return connect.apply(this, args as never);
    });
  }

  async open(options: object = {}): Promise<void> {
    const given = { dbName: dbNameOf(this.admin), port: this.proxy.port, ...options };
    this.orm = await openOrm(this.driver, [...jobEntities], given);
    this.#ticks = new ManualTicks(silenceReportOf(this.orm.em.getDriver()));
    this.jobs = new Jobs({ orm: this.orm, logger: this.log });
  }

  /** Leaves so many idle connections in the pool. */
  async openConnections(count: number): Promise<void> {
    await this.jobs.get('none');
    const forks = Array.from({ length: count }, () => this.orm.em.fork());
    for (const em of forks) await em.begin();
    for (const em of forks) await em.commit();
  }

  /** Time stands still while a question that can be answered is open. */
  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      await this.admin.em.execute('select 1');
      await this.#ticks.tick();
      await until(() => this.proxy.state === 'silent' || this.questions.every(({ destroyed }) => destroyed));
    }
  }

  /** Resolves with the call's result or error. @throws if that takes longer than `limit` seconds */
  async passUntil<T>(call: Promise<T>, limit: number): Promise<T | Error> {
    let isSettled = false;
    const outcome = call.catch((error: Error) => error).finally(() => (isSettled = true));
    for (let second = 0; second < limit && !isSettled; second++) await this.pass(1);

    await until(() => isSettled);
    return outcome;
  }

  /** The entries of the watch. */
  get logged(): string[] {
    return this.log.entries.flatMap(({ event, reason }) =>
      ['database_silent', 'connections_closed'].includes(event) ? `${event} ${String(reason)}` : [],
    );
  }

  async balance(): Promise<number> {
    return (await this.admin.em.execute('select balance from account for update'))[0]!.balance as number;
  }

  async lockWaits(): Promise<number> {
    const waiting = isMysql(this.driver)
      ? `information_schema.processlist where db = database() and info like '%account%' and id <> connection_id()`
      : `pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`;

    return (await this.admin.em.execute(`select 1 from ${waiting}`)).length;
  }

  async close(): Promise<void> {
    jest.restoreAllMocks();
    await this.proxy.stop();
    await closeOrm(this.orm).catch(() => {});
    await dropOrm(this.admin);
  }
}

function wholeStack(): string {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = Infinity;
  const { stack } = new Error('stack');
  Error.stackTraceLimit = stackTraceLimit;

  return stack!;
}
