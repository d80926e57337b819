import { createPool, type Pool } from 'mysql2/promise';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { MysqlServer, type MysqlFlavor } from '../../../../scripts/mysql-server.ts';
import { PostgresProxy } from '../../outages/support/postgres-proxy.ts';
import { dropMysqlDatabase, mysqlUrl } from '../../../support/mysql.ts';
import { scratchRoot } from '../../../support/scratch.ts';
import type { DatabaseInstance, Outage, Restore, Write } from '../contracts.ts';
import { forgetAtCommit } from './forget-at-commit.ts';

/** Commits survive a kill of the server. Without asynchronous I/O, the files of a stopped server don't change. */
const ownSettings = {
  innodb_flush_log_at_trx_commit: '2',
  innodb_use_native_aio: 'off',
  performance_schema: 'off',
  skip_log_bin: '1',
};
const app = `app@'127.0.0.1'`;
/** The server ends an idle transaction of the library after 15 s, and one of a handler much later. */
const longestIdleSeconds = 20;
const templates = new Map<MysqlFlavor, string>();

interface OwnServer {
  readonly server: MysqlServer;
  readonly folder: string;
}

interface Session {
  readonly port: number;
  readonly state: 'idle' | 'busy' | 'waiting for a lock';
  readonly holdsLocks: boolean;
  readonly secondsInState: number;
}

/** A database that workers reach through a proxy. On a server of its own, they connect as the user `app`. */
export class MysqlInstance implements DatabaseInstance {
  readonly adminAddress: string;
  readonly workerAddress: string;
  readonly #name = `t_${randomUUID().replaceAll('-', '').slice(0, 16)}`;
  readonly #flavor: MysqlFlavor;
  readonly #proxy: PostgresProxy;
  readonly #own: OwnServer | null;
  readonly #pool: Pool;

  static async create(flavor: MysqlFlavor, options: { readonly needsOwnServer: boolean }): Promise<MysqlInstance> {
    const own = options.needsOwnServer ? await startServer(flavor) : null;
    const serverUrl = own?.server.url ?? mysqlUrl(flavor);
    const instance = new MysqlInstance(flavor, serverUrl, await PostgresProxy.start(serverUrl), own);

    await instance.#sql(`create database ${instance.#name}`);
    if (own !== null) {
      await instance.#sql(`create user ${app}; grant select, insert, update, delete on ${instance.#name}.* to ${app}`);
    }
    return instance;
  }

  private constructor(flavor: MysqlFlavor, serverUrl: string, proxy: PostgresProxy, own: OwnServer | null) {
    this.#flavor = flavor;
    this.#proxy = proxy;
    this.#own = own;
    this.adminAddress = Object.assign(new URL(serverUrl), { pathname: this.#name }).href;
    const route = { hostname: '127.0.0.1', port: proxy.port, ...(own !== null && { username: 'app' }) };
    this.workerAddress = Object.assign(new URL(this.adminAddress), route).href;
    // It selects no database, so it isn't among the sessions that it lists.
    this.#pool = createPool({ uri: serverUrl, connectionLimit: 1, multipleStatements: true });
  }

  async begin(outage: Outage): Promise<Restore> {
    if (outage === 'read-only') return this.#change('set global read_only = on', 'set global read_only = off');

    this.#proxy[outage === 'down' ? 'goAway' : 'fallSilent']();
    return () => this.#proxy.comeBack();
  }

  async stalled(ports: readonly number[]): Promise<number[]> {
    if (this.#proxy.state !== 'there') {
      return this.#proxy.state === 'silent' ? [...ports] : [];
    }

    // InnoDB ends deadlocks at once. So if no session is busy, each wait leads to an idle holder, which needs time to pass.
    const sessions = await this.#sessions();
    const waitsForLock = (port: number) =>
      sessions.some(each => each.port === this.#proxy.serverSidePortOf(port) && each.state === 'waiting for a lock');
    const forgotten = ports.filter(port => this.#proxy.hasForgotten(port));
    const areAllStalled = ports.every(port => forgotten.includes(port) || waitsForLock(port));

    return sessions.every(({ state }) => state !== 'busy') && areAllStalled ? [...ports] : forgotten;
  }

  async outlastLocks(): Promise<void> {
    // Statements with `skip locked` never wait, so idle holders count too.
    const isPending = ({ state, holdsLocks, secondsInState }: Session) =>
      state === 'waiting for a lock' || (holdsLocks && secondsInState < longestIdleSeconds);
    const isLocked = async () => (await this.#sessions()).some(isPending);

    for (let polls = 0; polls < 240 && (await isLocked()); polls++) await delay(250);
  }

  refuse(write: Write, condition: string): Promise<Restore> {
    const when = condition.replaceAll('$row', write.verb === 'delete' ? 'old' : 'new');

    return this.#trigger(
      write,
      `if ${when} then signal sqlstate '45000' set message_text = 'refused by a trigger'; end if;`,
    );
  }

  /** Raises the error of MariaDB's `max_statement_time` by the number of rows. `now(6)` is the start of the statement. */
  timeOutAbove(write: Write, rows: number): Promise<Restore> {
    return this.#trigger(
      write,
      `set @written = if(@statement = now(6), @written + 1, 1);
       set @statement = now(6);
       if @written > ${rows} then
         signal sqlstate '70100' set mysql_errno = 1969, message_text = 'max_statement_time exceeded';
       end if;`,
    );
  }

  /** A privilege on a database can't be revoked for one table, and open sessions keep it, so they are cut. */
  async revoke({ verb, table }: Write): Promise<Restore> {
    const grant = (name: string) => `grant ${verb} on ${this.#name}.${name} to ${app}`;
    const others = (await this.#tables()).filter(name => name !== table);
    const statements = [`revoke ${verb} on ${this.#name}.* from ${app}`, ...others.map(grant)];
    const restore = await this.#change(statements.join(';'), grant(table));
    this.#proxy.comeBack();

    return restore;
  }

  async hideTables(): Promise<Restore> {
    const tables = (await this.#tables()).filter(name => name.startsWith('durable_'));
    const rename = (from: string, to: string) =>
      `rename table ${tables.map(name => `${this.#name}.${from}${name} to ${this.#name}.${to}${name}`).join()}`;

    return this.#change(rename('', 'hidden_'), rename('hidden_', ''));
  }

  loseCommitReplies(): Restore {
    let commits = 0;
    // Three in a row and then eight that arrive, so that the retry of a lost one is hit, too.
    this.#proxy.losesCommitReply = () => commits++ % 11 < 3;

    return () => void (this.#proxy.losesCommitReply = () => false);
  }

  forgetConnections(): Restore {
    this.#proxy.forget();
    return () => this.#proxy.comeBack();
  }

  forgetAtCommit(isWrite: (sql: string) => boolean, lost: 'request' | 'answer'): Promise<void> {
    return forgetAtCommit(this.#proxy, isWrite, lost);
  }

  async crash(): Promise<Restore> {
    const { server } = this.#own!;
    this.#proxy.goAway();
    await server.crash();

    return async () => {
      await server.start();
      this.#proxy.comeBack();
    };
  }

  /** The replica is a snapshot of the files, from which InnoDB recovers as after a crash. */
  async replicate(): Promise<Restore> {
    const { server, folder } = this.#own!;
    const [primary, replica] = [path.join(folder, 'primary'), path.join(folder, 'replica')];
    process.kill(server.pid, 'SIGSTOP');
    fs.cpSync(primary, replica, { recursive: true, filter: file => !path.basename(file).startsWith('socket') });
    process.kill(server.pid, 'SIGCONT');

    return () => {
      fs.rmSync(primary, { recursive: true });
      fs.renameSync(replica, primary);
    };
  }

  async drop(): Promise<void> {
    await this.#pool.end();
    await this.#proxy.stop();
    if (this.#own === null) return dropMysqlDatabase(this.#flavor, this.#name);

    await this.#own.server.crash();
    fs.rmSync(this.#own.folder, { recursive: true, force: true });
  }

  /** Lock waits come from InnoDB's status, because `innodb_trx` is a cache that frequent reads keep from refreshing. */
  async #sessions(): Promise<Session[]> {
    // After `kill query`, MariaDB shows an idle session as `Killed` until its next statement.
    const sessions = await this.#sql<{ id: number; host: string; isIdle: number; time: number }>(`
      select id as id, host as host, time as time, command = 'Sleep' or (command = 'Killed' and info is null) as isIdle
      from information_schema.processlist where db = '${this.#name}'`);
    const [innodb] = await this.#sql<{ Status: string }>('show engine innodb status');
    // The status begins with the last deadlock, whose sessions waited, too.
    const transactions = innodb!.Status.split('\n---TRANSACTION ').slice(1);
    const waiters = transactions.map(text => /^LOCK WAIT.*\n\w+ thread id (\d+)/m.exec(text)?.[1]);

    const holders = transactions.map(text => / [1-9]\d* row lock\(s\).*\n\w+ thread id (\d+)/.exec(text)?.[1]);

    return sessions.map(({ id, host, isIdle, time }) => ({
      port: Number(host.split(':').at(-1)),
      state: isIdle ? 'idle' : waiters.includes(String(id)) ? 'waiting for a lock' : 'busy',
      holdsLocks: holders.includes(String(id)),
      secondsInState: time,
    }));
  }

  async #tables(): Promise<string[]> {
    return (await this.#sql<Record<string, string>>(`show tables from ${this.#name}`)).flatMap(Object.values<string>);
  }

  #trigger({ verb, table }: Write, body: string): Promise<Restore> {
    return this.#change(
      `create trigger ${this.#name}.fault before ${verb} on ${this.#name}.${table} for each row begin ${body} end`,
      `drop trigger ${this.#name}.fault`,
    );
  }

  async #change(statement: string, undo: string): Promise<Restore> {
    await this.#sql(statement);
    return async () => void (await this.#sql(undo));
  }

  async #sql<Row>(statement: string): Promise<Row[]> {
    return (await this.#pool.query(statement))[0] as Row[];
  }
}

async function startServer(flavor: MysqlFlavor): Promise<OwnServer> {
  const folder = fs.mkdtempSync(path.join(scratchRoot(), `mikro-orm-jobs-${flavor}-`));
  await fs.promises.cp(templateOf(flavor), path.join(folder, 'primary'), { recursive: true });

  return { folder, server: await MysqlServer.start(flavor, path.join(folder, 'primary'), ownSettings) };
}

/** A new data directory to copy, because initializing one blocks all cells for seconds. */
function templateOf(flavor: MysqlFlavor): string {
  if (!templates.has(flavor)) {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), `mikro-orm-jobs-${flavor}-template-`));
    process.once('exit', () => fs.rmSync(folder, { recursive: true, force: true }));
    MysqlServer.initialise(flavor, folder);
    templates.set(flavor, folder);
  }

  return templates.get(flavor)!;
}
