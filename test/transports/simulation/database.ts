import { createRequire } from 'node:module';
import { deleteContent, isHolding } from '../../../src/adapter/sql/inbox-content.ts';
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

export function query<Row>({ sql: text, params }: Statement<Row>): Row[] {
  if (!prepared.has(text)) prepared.set(text, sqlite.prepare(text));
  const statement = prepared.get(text);
  const values = params.map(value => (typeof value === 'boolean' ? Number(value) : value));

  return statement.reader ? statement.all(values) : (statement.run(values), []);
}

export function emptyTables(): void {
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
    return query(sql<{ state: string; token: string | null; failures: number; isListed: number }>`
      select state, token, failure_count as failures, state <> 'processed' and finished_at is not null as isListed
      from ${tables.inbox} where message_id = ${id}
    `)[0];
  }

  /** Searches the documents, because an unreadable delivery is stored under an id of its own. */
  lettersOf({ label }: Sent) {
    return query(sql<{ id: string; state: string }>`
      select message_id as id, state from ${tables.content} where instr(document, ${label}) > 0
    `);
  }

  /** Whether its letter says that it holds its key. */
  isHolding({ label }: Sent): boolean {
    return (
      query(sql`select 1 from ${tables.content} c where instr(document, ${label}) > 0 and ${isHolding('c')}`).length > 0
    );
  }

  /** Returns whether it has queued a replay. */
  replay(sent: Sent): boolean {
    const batch = this.#batchOf(sent);
    const scope = { outOfOrder: true };
    return (
      batch.ids.length > 0 && query(requestReplays(tables, batch, systemClock.now(), scope) as Statement).length > 0
    );
  }

  /** Returns whether it has discarded a stored dead letter. */
  discard(sent: Sent): boolean {
    const batch = this.#batchOf(sent);
    const now = systemClock.now();
    if (batch.ids.length === 0) return false;

    const rows = query(discardReceipts(tables, batch, { until: now }, now) as Statement<{ message_id: string }>);
    for (const { message_id: id } of rows) query(deleteContent(tables, consumerName, [id]));
    return rows.length > 0;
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
