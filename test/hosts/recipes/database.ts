import { MikroORM } from '@mikro-orm/core';
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import pg from 'pg';
import { ormOptions } from './shop.js';
import { until } from './until.js';

type Table = 'payment' | 'receipt';

/** The database of one test, in which the test can block the application's inserts or cause an outage. */
export class Database {
  readonly #name = `recipe_${randomUUID().replaceAll('-', '')}`;
  readonly url = Object.assign(new URL(process.env.DATABASE_URL!), { pathname: this.#name }).href;
  readonly #admin = new pg.Client(process.env.DATABASE_URL);
  readonly #client = new pg.Client(this.url);

  async create(): Promise<this> {
    await this.#admin.connect();
    await this.#admin.query(`create database ${this.#name}`);
    const orm = await MikroORM.init(ormOptions(this.url));
    await this.#client.connect();
    await this.#client.query(await orm.schema.getCreateSchemaSQL());
    await orm.close();

    await this.#client.query(`
      create function gate() returns trigger language plpgsql as $$ begin
        perform pg_advisory_xact_lock_shared(hashtext(tg_table_name), hashtext(to_jsonb(new) ->> tg_argv[0]));
        return new;
      end $$;
      create trigger gate before insert on payment for each row execute function gate('order_id');
      create trigger gate before insert on receipt for each row execute function gate('order_id');
      create trigger gate before insert on durable_job for each row execute function gate('id');
    `);
    return this;
  }

  async drop(): Promise<void> {
    await this.#client.end();
    await this.#admin.query(`drop database ${this.#name} with (force)`);
    await this.#admin.end();
  }

  /** Returns the first column of each row. */
  async query(text: string): Promise<unknown[]> {
    return (await this.#client.query({ text, rowMode: 'array' })).rows.map(([value]) => value);
  }

  async count(from: string): Promise<number> {
    return Number(await this.query(`select count(*) from ${from}`));
  }

  async assertOnce(table: Table, orderIds: readonly string[]): Promise<void> {
    assert.equal(await this.count(table), orderIds.length);
    assert.deepEqual((await this.query(`select order_id from ${table}`)).sort(), orderIds.toSorted());
  }

  /** Enables `staged()`, and lets `block()` select a job by its payload. */
  async trackJobs(): Promise<void> {
    await this.#client.query(`
      alter table durable_job add position serial, add transaction_id bigint default txid_current();
      create trigger gate_payload before insert on durable_job for each row execute function gate('payload');
    `);
  }

  /** Returns the order ids of all jobs, oldest first. */
  staged(): Promise<unknown[]> {
    return this.query(`select payload::json ->> 'orderId' from durable_job order by position`);
  }

  jobsPerTransaction(): Promise<unknown[]> {
    return this.query('select count(*)::int from durable_job group by transaction_id order by min(position)');
  }

  async whileRefusingJob(orderId: string, work: () => Promise<void>): Promise<void> {
    await this.query(
      `alter table durable_job add constraint refuse check (payload::json ->> 'orderId' <> '${orderId}')`,
    );
    await work();
    await this.query('alter table durable_job drop constraint refuse');
  }

  failedMessageIds(minFailures = 1): Promise<unknown[]> {
    return this.query(`select message_id from durable_inbox_message where failure_count >= ${minFailures}`);
  }

  /** Makes inserts wait for `unblock()`. @param key an order id, or a job id */
  async block(table: Table | 'durable_job', key: string): Promise<void> {
    await this.query(`select pg_advisory_lock(hashtext('${table}'), hashtext('${key}'))`);
  }

  async untilBlocked(count = 1): Promise<void> {
    const blocked = `pg_stat_activity where pg_backend_pid() = any(pg_blocking_pids(pid))`;
    await until(async () => (await this.count(blocked)) >= count);
  }

  async unblock(): Promise<void> {
    await this.query('select pg_advisory_unlock_all()');
  }

  async duringOutage(work: () => Promise<void>): Promise<void> {
    await this.#admin.query(`alter database ${this.#name} allow_connections false`);
    await this.query(`
      select pg_terminate_backend(pid) from pg_stat_activity
      where datname = current_database() and backend_type = 'client backend' and pid <> pg_backend_pid()
    `);
    await work();
    await this.#admin.query(`alter database ${this.#name} allow_connections true`);
  }
}
