import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import pg from 'pg';
import { asNobody, PostgresServer } from '../../../../scripts/postgres-server.ts';
import { PostgresProxy } from '../../outages/support/postgres-proxy.ts';
import { postgresUrl } from '../../../support/orm.ts';
import type { DatabaseInstance, InstanceOptions, Outage, Restore, Write } from '../contracts.ts';
import { forgetAtCommit } from './forget-at-commit.ts';

/** The WAL writer waits as long as it can, so that a crash loses what was committed asynchronously. */
const ownSettings = { fsync: 'off', wal_writer_delay: '10s', shared_buffers: '16MB' };

interface OwnServer {
  readonly server: PostgresServer;
  readonly folder: string;
}

/** A database that workers reach through a proxy. On a server of its own, they connect as the user `app`. */
export class PostgresqlInstance implements DatabaseInstance {
  readonly adminAddress: string;
  readonly workerAddress: string;
  readonly #name = `t_${randomUUID().replaceAll('-', '').slice(0, 16)}`;
  readonly #serverUrl: string;
  readonly #proxy: PostgresProxy;
  readonly #own: OwnServer | null;
  readonly #pool: pg.Pool;

  static async create({ needsOwnServer, encoding }: InstanceOptions): Promise<PostgresqlInstance> {
    const own = needsOwnServer ? await startServer() : null;
    const serverUrl = own?.server.url ?? postgresUrl();
    const instance = new PostgresqlInstance(serverUrl, await PostgresProxy.start(serverUrl), own);

    const settings = encoding === null ? '' : `encoding '${encoding}' locale 'C' template template0`;
    await onServer(serverUrl, `create database ${instance.#name} ${settings}`);
    if (own !== null) {
      await instance.#pool.query('create role app login; alter default privileges grant all on tables to app');
    }
    return instance;
  }

  private constructor(serverUrl: string, proxy: PostgresProxy, own: OwnServer | null) {
    this.#serverUrl = serverUrl;
    this.#proxy = proxy;
    this.#own = own;
    this.adminAddress = Object.assign(new URL(serverUrl), { pathname: this.#name }).href;
    const route = { hostname: '127.0.0.1', port: proxy.port, ...(own !== null && { username: 'app' }) };
    this.workerAddress = Object.assign(new URL(this.adminAddress), route).href;
    // A crash ends its idle connection, which the pool then replaces.
    this.#pool = new pg.Pool({ connectionString: this.adminAddress, max: 1 }).on('error', () => {});
  }

  async begin(outage: Outage): Promise<Restore> {
    if (outage === 'read-only') {
      await this.#setReadOnly('on');
      return () => this.#setReadOnly('off');
    }

    this.#proxy[outage === 'down' ? 'goAway' : 'fallSilent']();
    return () => this.#proxy.comeBack();
  }

  async stalled(ports: readonly number[]): Promise<number[]> {
    if (this.#proxy.state !== 'there') {
      return this.#proxy.state === 'silent' ? [...ports] : [];
    }

    // Only a holder that is idle needs time to pass: any other is about to release its lock, or waits for such a holder itself.
    const { rows } = await this.#pool.query<{ client_port: number }>(`
      with recursive stalled (pid) as (
        select pid from pg_stat_activity where datname = current_database() and state like 'idle%'
        union
        select a.pid from pg_stat_activity a, stalled s
        where a.datname = current_database() and a.wait_event_type = 'Lock' and s.pid = any(pg_blocking_pids(a.pid))
      )
      select client_port from pg_stat_activity join stalled using (pid) where wait_event_type = 'Lock'`);
    const waitsForLock = (port: number) => rows.some(row => row.client_port === this.#proxy.serverSidePortOf(port));

    return ports.filter(port => this.#proxy.hasForgotten(port) || waitsForLock(port));
  }

  async outlastLocks(): Promise<void> {
    const waiters = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`;

    for (let polls = 0; polls < 240 && (await this.#pool.query(waiters)).rowCount! > 0; polls++) {
      await delay(250);
    }
  }

  refuse({ verb, table }: Write, condition: string): Promise<Restore> {
    const when = condition.replaceAll('$row', verb === 'delete' ? 'old' : 'new');
    return this.#trigger(`before ${verb} on ${table} for each row when (${when})`, `raise 'refused by a trigger';`);
  }

  /** Raises the error of `statement_timeout` by the number of rows, because a real one would depend on the machine. */
  timeOutAbove({ verb, table }: Write, rows: number): Promise<Restore> {
    return this.#trigger(
      `after ${verb} on ${table} referencing ${verb === 'delete' ? 'old' : 'new'} table as written for each statement`,
      `if (select count(*) from written) > ${rows} then
         raise query_canceled using message = 'canceling statement due to statement timeout';
       end if;`,
    );
  }

  async revoke({ verb, table }: Write): Promise<Restore> {
    await this.#pool.query(`revoke ${verb} on ${table} from app`);
    return async () => void (await this.#pool.query(`grant ${verb} on ${table} to app`));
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

  async replicate(): Promise<Restore> {
    const { folder } = this.#own!;
    const [primary, replica] = [path.join(folder, 'primary'), path.join(folder, 'replica')];
    const { rows } = await this.#pool.query<{ setting: string }>(`select setting from pg_config where name = 'BINDIR'`);
    const flags = ['-d', this.#serverUrl, '-D', replica, '--checkpoint=fast', '--no-sync', '--no-manifest'];
    await promisify(execFile)(path.join(rows[0]!.setting, 'pg_basebackup'), flags, asNobody(folder));

    return () => {
      fs.rmSync(primary, { recursive: true });
      fs.renameSync(replica, primary);
    };
  }

  async drop(): Promise<void> {
    await this.#pool.end();
    await this.#proxy.stop();
    if (this.#own === null) {
      return onServer(this.#serverUrl, `drop database ${this.#name} with (force)`);
    }

    await this.#own.server.crash();
    fs.rmSync(this.#own.folder, { recursive: true, force: true });
  }

  /** Only new sessions get the setting, so the workers' connections are cut. */
  async #setReadOnly(value: 'on' | 'off'): Promise<void> {
    await onServer(this.#serverUrl, `alter database ${this.#name} set default_transaction_read_only = ${value}`);
    this.#proxy.comeBack();
  }

  async #trigger(when: string, body: string): Promise<Restore> {
    const define = (steps: string) =>
      `create or replace function fault() returns trigger language plpgsql as $$ begin ${steps} end $$`;
    await this.#pool.query(`
      ${define(`${body} return null;`)};
      create trigger fault ${when} execute function fault()`);

    // Dropping the trigger would wait for each callback that has read the table, and time stands still meanwhile.
    return async () => void (await this.#pool.query(define('return coalesce(new, old);')));
  }
}

async function startServer(): Promise<OwnServer> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-pg-'));
  const { uid, gid } = asNobody(folder);
  if (uid !== undefined) fs.chownSync(folder, uid, gid!);
  PostgresServer.initialise(path.join(folder, 'primary'));

  return { folder, server: await PostgresServer.start(path.join(folder, 'primary'), ownSettings) };
}

async function onServer(url: string, sql: string): Promise<void> {
  const client = new pg.Client({ connectionString: url });
  await client.connect();
  await client.query(sql).finally(() => client.end());
}
