import type { Micros } from '../../core/basics/clock.ts';
import type { HeldKeyFilter } from '../../core/contracts/messages.ts';
import { oneOf } from './conditions.ts';
import { isHolding, isListed, isReceiptOfContent, storedKey } from './inbox-content.ts';
import { discardedByOperator, newestOf, ofReceipt, waitsForKey } from './inbox-dead-letters.ts';
import { Raw, sql, type Statement } from './statement.ts';
import { unionAll } from './syntax.ts';
import type { Numeric, TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** No index has the holders, so every read here examines at most this many rows of an index range. */
export const maxExamined = 1000;

/** A stored message that stands for its key. */
export type KeyRow = TableRow<'content', 'message_id' | 'consumer' | 'source'> & { readonly ordering_key: string };

/** A consumer's waiting messages that have a `due_at`, which is usually one for each key. Longest due first. */
export function dueWaitingMessages(t: Tables, consumer: string, { keys }: HeldKeyFilter) {
  return sql<KeyRow & { readonly due_at: Numeric }>`
    select message_id, consumer, source, ordering_key, due_at from (
      select message_id, consumer, source, ordering_key, due_at, token
      from ${t.content} ${t.syntax.useIndex('durable_inbox_content_due')}
      where consumer = ${consumer} and due_at is not null
      order by due_at limit ${t.syntax.limit(maxExamined)}
    ) as c
    where ordering_key is not null ${oneOf(sql`ordering_key`, keys?.map(storedKey))}
      and ${ofReceipt(t, sql`1`, waitsForKey)} is not null
    order by due_at
  `;
}

/** The holders among the most recent dead letters, oldest first. Only this finds a key for which nothing waits yet. */
export function recentHolders(t: Tables, filter: HeldKeyFilter) {
  const ofHolder = (column: Statement) => sql`(
    select ${column} from ${t.content} c ${t.syntax.useIndex('primary')}
    where ${isReceiptOfContent} and ${isHolder} is true
  )`;

  return sql<KeyRow>`
    select message_id, consumer, ${ofHolder(sql`c.source`)} as source, ${ofHolder(sql`c.ordering_key`)} as ordering_key
    from (${newestOf(t, sql`message_id, consumer, finished_at`, filter, null, maxExamined)}) as r
    where ${ofHolder(sql`c.ordering_key`)} is not null
    order by finished_at, message_id
  `;
}

const isHolder = sql`(c.state = 'stored' and ${isHolding('c')})`;

export type HolderRow = KeyRow & { readonly failed_at: Numeric | null };

/** The first holder of each key that has one. It is among the key's last letters, unless one was replayed out of order. */
export function holdersOf(t: Tables, keys: readonly KeyRow[]) {
  const holderOf = (key: KeyRow) => sql<HolderRow>`
    select message_id, consumer, source, ordering_key, ${ofReceipt(t, sql`r.finished_at`)} as failed_at from (
      select * from (
        select message_id, consumer, source, ordering_key, ordered, ordinal, state, token ${rowsOf(t, key, 'stored')}
        ${t.syntax.lastFirst('state', 'ordinal')} limit ${t.syntax.limit(maxExamined)}
      ) as c
      where ${isHolder} and ${ofReceipt(t, sql`1`, isListed)} is not null
      order by ordinal limit 1
    ) as c
  `;

  return unionAll(keys.map(holderOf));
}

/** Has a row for each key whose next message has been claimed, requested or scheduled for a time in this period. */
export function activeKeys(t: Tables, keys: readonly KeyRow[], since: Micros, until: Micros) {
  const firstOf = (key: KeyRow, state: 'queued' | 'running') => sql<Pick<KeyRow, 'consumer' | 'ordering_key'>>`
    select consumer, ordering_key
    from (select consumer, ordering_key, due_at ${inOrder(t, key, state)} limit 1) as head
    where due_at between ${since} and ${until}
  `;

  return unionAll(keys.flatMap(key => [firstOf(key, 'queued'), firstOf(key, 'running')]));
}

/**
 * Has a row if the consumer has recently run a stored message, or an operator has discarded one. Between two messages of
 * a key, and just after a discard, nothing else shows that the key moves. Only the second half of the period counts, because
 * a busy consumer always has a live message that was running at its start.
 */
export function recentlyFreed({ inbox, syntax }: Tables, consumer: string, since: Micros, now: Micros): Statement {
  return sql`
    select 1 as found from (
      select consumer, received_at, failure_count, case when last_error = ${discardedByOperator} then 1 end as is_discarded
      from ${inbox}
      where state = 'processed' and finished_at is not null and finished_at >= ${Math.ceil((since + now) / 2)}
      order by finished_at desc limit ${syntax.limit(10 * maxExamined)}
    ) as r
    where consumer = ${consumer} and received_at < ${since} and (failure_count = 0 or is_discarded = 1)
    limit 1
  `;
}

export type BacklogRow = KeyRow & { readonly received_at: Numeric | null; readonly waiting: Numeric };

/** The first queued message of each key that has one, and their number up to one more than `maxExamined`. */
export function backlogsOf(t: Tables, keys: readonly KeyRow[]) {
  const backlogOf = (key: KeyRow) => sql<BacklogRow>`
    select message_id, consumer, source, ordering_key, ${ofReceipt(t, sql`r.received_at`)} as received_at, (
      select count(*) from (select 1 as one ${inOrder(t, key, 'queued')} limit ${t.syntax.limit(maxExamined + 1)}) as queued
    ) as waiting
    from (select message_id, consumer, source, ordering_key ${inOrder(t, key, 'queued')} limit 1) as c
  `;

  return unionAll(keys.map(backlogOf));
}

function inOrder(t: Tables, key: KeyRow, state: string): Statement {
  return sql`${rowsOf(t, key, state)} ${t.syntax.inIndexOrder('state, ordinal')}`;
}

function rowsOf({ content, syntax }: Tables, { ordering_key, consumer }: KeyRow, state: string): Statement {
  return sql`
    from ${content} ${syntax.useIndex('durable_inbox_content_key')}
    where ordering_key = ${ordering_key} and consumer = ${consumer} and ${syntax.seek('state', new Raw(`'${state}'`))}
  `;
}
