import { createRequire } from 'node:module';
import { deleteContent } from '../../../src/adapter/sql/inbox-content.ts';
import { discardReceipts, requestReplays } from '../../../src/adapter/sql/inbox-dead-letters.ts';
import type { Session } from '../../../src/adapter/sql/session.ts';
import { runnerOf, sql, type Run, type Statement } from '../../../src/adapter/sql/statement.ts';
import { tablesOf } from '../../../src/adapter/sql/tables.ts';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { createOrm, dropOrm } from '../../support/orm.ts';
import type { Random } from '../../support/property.ts';
import { consumerName, type Sent } from './setup.ts';

const orm = await createOrm('sqlite', jobEntities, { createSchema: false });
export const tables = tablesOf(orm.em);
const sqlite = createRequire(import.meta.url)('better-sqlite3')(':memory:');
sqlite.exec(`
  ${await orm.schema.getCreateSchemaSQL()};
  create table refused (id text primary key);
  create trigger refuse before insert on ${tables.inbox.sql} when new.message_id in refused
  begin select raise(abort, 'refused'); end;
`);
await dropOrm(orm);

const prepared = new Map();
/** The names that open transactions have locked. */
const locked = new Set<unknown>();
const lockTimeoutMs = 2000;

export function query<Row>({ sql: text, params }: Statement<Row>): Row[] {
  if (!prepared.has(text)) prepared.set(text, sqlite.prepare(text));
  const statement = prepared.get(text);
  const values = params.map(value => (typeof value === 'boolean' ? Number(value) : value));

  return statement.reader ? statement.all(values) : (statement.run(values), []);
}

export function emptyTables(): void {
  locked.clear();
  sqlite.exec(`delete from ${tables.inbox.sql}; delete from ${tables.content.sql}; delete from refused`);
}

/** The library's tables in SQLite, as the rules and an operator see them. */
export class Database {
  refuse({ id }: Sent): void {
    query(sql`insert or ignore into refused values (${id})`);
  }

  acceptAll(): void {
    query(sql`delete from refused`);
  }

  receiptOf({ id }: Sent) {
    return query(sql<{ state: string; token: string | null; isListed: number }>`
      select state, token, state <> 'processed' and finished_at is not null as isListed
      from ${tables.inbox} where message_id = ${id}
    `)[0];
  }

  /** Searches the documents, because an unreadable delivery is stored under an id of its own. */
  lettersOf({ label }: Sent) {
    return query(sql<{ id: string; state: string }>`
      select message_id as id, state from ${tables.content} where instr(document, ${label}) > 0
    `);
  }

  announcements(): string[] {
    const rows = query(sql<{ id: string }>`select message_id as id from ${tables.content} where consumer = ''`);
    return rows.map(() => 'an announcement');
  }

  /** Returns whether it has queued a replay. */
  replay(sent: Sent): boolean {
    const batch = this.#batchOf(sent);
    return batch.ids.length > 0 && query(requestReplays(tables, batch, systemClock.now()) as Statement).length > 0;
  }

  /** Returns whether it has discarded a stored dead letter. */
  discard(sent: Sent): boolean {
    const batch = this.#batchOf(sent);
    const now = systemClock.now();
    if (batch.ids.length === 0) return false;
    if (query(discardReceipts(tables, batch, { until: now }, now) as Statement).length === 0) return false;

    query(deleteContent(tables, consumerName, batch.ids));
    return true;
  }

  #batchOf(sent: Sent) {
    return { consumer: consumerName, ids: this.lettersOf(sent).map(({ id }) => id) };
  }
}

/** How a statement fares: it fails at once while the database is `down`, and waits while it is `silent`. */
export type Reach = 'up' | 'down' | 'silent';

interface Network {
  reach(): Reach;
  /** Resolves after a latency of at least `ms`. */
  sleep(ms: number): Promise<void>;
  /** Called before each statement, which fails if it throws. */
  onStatement(text: string): void;
}

/** A process's connections to the database. Like those to a server, they have latency, and can lose a reply. */
export class Connections implements Pick<Session, 'tables' | 'read' | 'write' | 'atomically'> {
  readonly tables = tables;
  readonly #network: Network;
  readonly #random: Random;
  readonly #run = runnerOf(async statement => (this.#network.onStatement(statement.sql), query(statement)));

  constructor(network: Network, random: Random) {
    this.#network = network;
    this.#random = random;
  }

  readonly read: Run = command => this.#roundTrip(() => this.#run(command));
  readonly write = this.read;

  /** The statements take no time, so no other connection sees the open transaction. */
  readonly atomically = <T>(work: (run: Run) => Promise<T>): Promise<T> =>
    this.#roundTrip(async () => {
      query(sql`begin`);
      try {
        const result = await work(this.#run);
        query(sql`commit`);
        return result;
      } catch (error) {
        query(sql`rollback`);
        throw error;
      }
    });

  /** Stands for an insert that waits for another transaction's row. Returns the function that ends the lock. */
  async lock(name: unknown, signal: AbortSignal): Promise<() => void> {
    for (let waitedMs = 0; locked.has(name);) {
      if (waitedMs > lockTimeoutMs) throw Object.assign(new Error('The lock timed out.'), { code: '55P03' });

      const ms = 5 + Math.ceil(waitedMs / 5);
      await this.#transmit(ms);
      signal.throwIfAborted();
      waitedMs += ms;
    }

    locked.add(name);
    return () => locked.delete(name);
  }

  async #roundTrip<T>(execute: () => Promise<T>): Promise<T> {
    await this.#transmit(this.#random.integer(1, 10));
    const result = await execute();
    if (this.#random.chance(0.1)) await this.#transmit(this.#random.integer(1, 200));

    return result;
  }

  async #transmit(ms: number): Promise<void> {
    await this.#network.sleep(ms);
    while (this.#network.reach() === 'silent') await this.#network.sleep(this.#random.integer(1000, 3000));
    if (this.#network.reach() === 'down') throw new Error('The database is down.');
  }
}
