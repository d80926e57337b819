import { contentKey, deleteContent, isContentOf } from './inbox-content.ts';
import { sql, values, type Command, type Statement } from './statement.ts';
import type { TableRow } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** The `consumer` of the rows in the content table that are no dead letters. No consumer has this name. */
const noConsumer = '';
/** `document` is `{}`, because applications parse that column of every row. */
const columns = ['message_id', 'consumer', 'source', 'ordered', 'ordinal', 'state', 'document'] as const;

/**
 * Locks names until the transaction ends, with rows that no other transaction sees: another insert of the same primary
 * key waits, although the row is already deleted. A lock on a dead letter would block the renewal of its claim, and
 * PostgreSQL has room for only a few thousand advisory locks.
 */
export function lockNames(t: Tables, names: readonly string[]): [insert: Statement, erase: Statement] {
  // The order keeps two batches from deadlocking.
  const sorted = [...new Set(names)].sort();
  const rows = values(sorted.map(name => [name, noConsumer, '', false, 0, 'unreadable', '{}']));

  return [
    // On MySQL, a plain insert waits for a shared lock, so that two waiters would deadlock.
    t.syntax.upsert({ table: t.content, key: contentKey, columns, rows, overwrite: ['source'] }),
    deleteContent(t, noConsumer, sorted),
  ];
}

/** Tells the replicas of `consumer` that one of them runs ordered replays. `ordinal` counts the renewals, and `due_at` indexes it. */
export function insertAnnouncement(t: Tables, id: string, consumer: string): Command {
  return t.syntax.insertNew({
    table: t.content,
    columns: [...columns, 'due_at'],
    rows: [[id, noConsumer, consumer, false, 0, 'running', '{}', 0]],
    returning: ['state'],
  });
}

/** Returns no row if another replica has deleted it as expired. */
export function renewAnnouncement(t: Tables, id: string): Command {
  return t.syntax.update({
    table: t.content,
    key: contentKey,
    set: { ordinal: sql`ordinal + 1` },
    where: isContentOf(t, [noConsumer], [id]),
    isOnlyCounted: true,
  });
}

export function readAnnouncements({ content, syntax }: Tables, consumer: string) {
  const statement = sql<TableRow<'content', 'message_id' | 'ordinal'>>`
    select message_id, ordinal from ${content} ${syntax.useIndex('durable_inbox_content_due')}
    where consumer = ${noConsumer} and due_at >= 0 and source = ${consumer}
    order by due_at
  `;

  return { ...statement, isHidden: true };
}

export function deleteAnnouncements(t: Tables, ids: readonly string[]): Statement {
  return deleteContent(t, noConsumer, ids);
}
