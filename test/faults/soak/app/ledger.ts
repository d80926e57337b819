import type { Driver, TestOrm } from '../../../support/orm.ts';

export type Em = TestOrm['em'];

/**
 * - `expected`: the effect must happen. Committed with the job or message that causes it.
 * - `offered`: it may happen, because a `submit()` is about to be sent.
 * - `cancelled`: it must not happen after all. Committed with the cancellation.
 * - `booked`: it has happened.
 * - `observed`: evidence that a feature ran.
 */
export type EntryType = 'expected' | 'offered' | 'cancelled' | 'booked' | 'observed';

export type Effect = readonly [kind: string, subject: string, amount?: number];

export interface Entry {
  readonly seq: number;
  readonly type: EntryType;
  readonly kind: string;
  readonly subject: string;
  readonly amount: number;
  /** Unix time in seconds. */
  readonly written: number;
}

/** The application's record of effects, which outlives pruned jobs. It has no unique key, so duplicates are visible. */
export async function createLedger(em: Em, driver: Driver): Promise<void> {
  const onMysql = 'integer auto_increment';
  const serial = { postgresql: 'serial', sqlite: 'integer', mysql: onMysql, mariadb: onMysql }[driver];

  await em.execute(`create table ledger (
    seq ${serial} primary key, type varchar(16), kind varchar(64), subject varchar(128), amount integer, written integer
  )`);
  await em.execute('create index ledger_subject on ledger (subject)');
}

export async function record(em: Em, type: EntryType, ...effects: Effect[]): Promise<void> {
  await em.execute(
    `insert into ledger (type, kind, subject, amount, written) values ${effects.map(() => '(?, ?, ?, ?, ?)').join()}`,
    effects.flatMap(([kind, subject, amount = 0]) => [type, kind, subject, amount, Math.floor(Date.now() / 1000)]),
  );
}

export function book(em: Em, ...effect: Effect): Promise<void> {
  return record(em, 'booked', effect);
}

/** The table and `where` clause that select the expected effects of a kind that haven't happened. */
export function unbooked(kind: string): string {
  return `ledger e where kind = '${kind}' and type = 'expected' and not exists (
    select 1 from ledger b where b.subject = e.subject and b.kind = e.kind and b.type = 'booked'
  )`;
}

/** @param rows a table, with an optional `where` clause */
export async function count(em: Em, rows: string): Promise<number> {
  const [row] = await em.execute<Array<{ total: number | string }>>(`select count(*) as total from ${rows}`);
  return Number(row!.total);
}
