import type { Micros } from '../../core/basics/clock.ts';
import { contentKey, deleteContent, isContentOf } from './inbox-content.ts';
import { sql, values, type Command, type Statement } from './statement.ts';
import type { Numeric } from './table-rows.ts';
import type { Tables } from './tables.ts';

/** The `consumer` of the rows in the content table that are no dead letters. No consumer has this name. */
const noConsumer = '';
/** `document` is `{}`, because applications parse that column of every row. */
const columns = ['message_id', 'consumer', 'source', 'ordered', 'ordinal', 'state', 'document'] as const;

/**
 * Locks a name until the transaction ends, with a row that no other transaction sees: another insert of the same primary
 * key waits, although the row is already deleted. A lock on a dead letter would block the renewal of its claim.
 */
export function lockName(t: Tables, name: string): [insert: Statement, erase: Statement] {
  const rows = values([[name, noConsumer, '', false, 0, 'unreadable', '{}']]);

  return [
    // On MySQL, a plain insert waits for a shared lock, so that two waiters would deadlock.
    t.syntax.upsert({ table: t.content, key: contentKey, columns, rows, overwrite: ['source'] }),
    deleteContent(t, noConsumer, [name]),
  ];
}

export interface LeaseRef {
  readonly name: string;
  readonly token: string;
}

/** Returns no row while another token has the lease. */
export function takeLease(t: Tables, { name, token }: LeaseRef, now: Micros, until: Micros): Command {
  const command = t.syntax.insertOrUpdate({
    table: t.content,
    alias: 'lease',
    key: { message_id: name, consumer: noConsumer },
    columns: [...columns, 'due_at', 'token'],
    row: values([[name, noConsumer, '', false, 0, 'running', '{}', until, token]]),
    set: { token, due_at: until, ordinal: sql`lease.ordinal + 1` },
    where: sql`lease.token = ${token} or lease.due_at <= ${now}`,
  });

  return hidden(command);
}

/** Returns no row if another token has had the lease since. `ordinal` changes, because some drivers count only changed rows. */
export function setLeaseEnd(t: Tables, { name, token }: LeaseRef, until: Micros): Command {
  const command = t.syntax.update({
    table: t.content,
    key: contentKey,
    set: { due_at: until, ordinal: sql`ordinal + 1` },
    where: sql`${isContentOf(t, [noConsumer], [name])} and token = ${token}`,
    isOnlyCounted: true,
  });

  return hidden(command);
}

export function validLease(t: Tables, name: string, now: Micros): Statement {
  const where = sql`${isContentOf(t, [noConsumer], [name])} and (due_at > ${now}) is true`;
  return hidden(sql`select 1 as found from ${t.content} ${t.syntax.useIndex('primary')} where ${where}`);
}

/** A counter is a lease that is taken for no time. Its `ordinal` starts at 0. */
export function countOfTakes(t: Tables, name: string) {
  const where = isContentOf(t, [noConsumer], [name]);
  const from = sql`${t.content} ${t.syntax.useIndex('primary')}`;
  return hidden(sql<{ readonly takes: Numeric }>`select ordinal + 1 as takes from ${from} where ${where}`);
}

export function deleteLease(t: Tables, name: string): Statement {
  return hidden(deleteContent(t, noConsumer, [name]));
}

/** Polls and renewals would flood the query log. */
function hidden<C extends Command>(command: C): C {
  return typeof command === 'function' ? command : { ...command, isHidden: true };
}
