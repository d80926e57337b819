import { slicesOf } from '../../core/basics/slices.ts';
import { compareTexts } from '../../core/basics/text.ts';
import { soonest, type Micros } from '../../core/basics/clock.ts';
import {
  checkDocumentSize,
  contentOf,
  MessageContractError,
  MessageRefusedError,
  outboxDifferences,
  type FrozenMessage,
} from '../../core/messages/message.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import {
  deleteOutboxMessages,
  insertOutboxMessages,
  readMessage,
  readOutboxMessages,
  type MessageIdRow,
  type NewMessage,
} from '../sql/outbox.ts';
import type { Session } from '../sql/session.ts';
import type { Raw } from '../sql/statement.ts';
import type { Tables } from '../sql/tables.ts';

/** A message with its creation time, which orders it among the messages with the same ordering key (`key`). */
export interface PendingMessage extends FrozenMessage {
  readonly createdAt: Micros;
}

type StoredMessage = Pick<FrozenMessage, 'id' | 'name' | 'version' | 'destination' | 'documentSha256'>;
export type SendingDialect = Pick<SqlDialect, 'newestOfKeys' | 'locksDuplicates' | 'maxDocumentBytes' | 'rowLock'>;
type Sending = Pick<Session, 'tables' | 'write' | 'isTransaction'> & {
  readonly dialect: SendingDialect;
};

/** Does the work of `insertOutboxMessages`. */
export type InsertMessages = (messages: readonly NewMessage[]) => Promise<MessageIdRow[]>;

interface WriteOptions {
  /** Inserts the last batch, and may add another write to that statement. Called at most once. */
  readonly insertLast?: InsertMessages | undefined;
  /** Collects the ids of the inserted messages, even if the call fails. */
  readonly inserted?: Set<string>;
}

const batchSize = 100;
const maxTries = 3;

/**
 * Inserts messages in the session's transaction, due immediately. A message that already exists is left unchanged.
 *
 * @returns the earliest due time
 * @throws MessageContractError if the id is already stored with a different message
 */
export async function writeMessages(
  session: Sending,
  messages: readonly PendingMessage[],
  now: Micros,
  { insertLast, inserted = new Set() }: WriteOptions,
): Promise<Micros> {
  const keys = messages.flatMap(({ key }) => key ?? []);
  const newest = keys.length === 0 ? new Map<string, Micros>() : await newestOf(session, [...new Set(keys)]);
  const placed = orderAfter(newest, messages, now);
  // Insert in id order, so that two transactions that add the same messages can't deadlock.
  placed.sort((a, b) => compareTexts(a.id, b.id));

  for (let start = 0; start < placed.length; start += batchSize) {
    const isLast = start + batchSize >= placed.length;
    await write(session, placed.slice(start, start + batchSize), inserted, isLast ? insertLast : undefined);
  }

  return soonest(placed.map(({ nextSendAt }) => nextSendAt)) ?? now;
}

/**
 * Inserts rows that were left for the commit, each in its own outbox.
 *
 * @param last inserts the last batch, if that belongs to these tables
 * @returns the earliest due time
 */
export async function writePendingRows(
  session: Omit<Sending, 'tables'>,
  rows: ReadonlyArray<{ readonly message: PendingMessage; readonly tables: Tables }>,
  now: Micros,
  last?: { readonly tables: Tables; readonly insert: InsertMessages | undefined },
): Promise<Micros> {
  let since = now;
  // Only neighbours share a statement, because one table can have two names: with and without its schema.
  for (let start = 0, end = 0; start < rows.length; start = end) {
    const { tables } = rows[start]!;
    while (rows[end]?.tables.outbox.sql === tables.outbox.sql) end++;

    const messages = distinctMessages(rows.slice(start, end).map(({ message }) => message));
    const isLast = end === rows.length && tables.outbox.sql === last?.tables.outbox.sql;
    const options = { insertLast: isLast ? last.insert : undefined };
    since = Math.min(since, await writeMessages({ ...session, tables }, messages, now, options));
  }

  return since;
}

/** Deletes the messages that a failed call has inserted. */
export async function undoMessages({ tables, write }: Sending, ids: readonly string[]): Promise<void> {
  try {
    for (const some of slicesOf(ids, batchSize)) await write(deleteOutboxMessages(tables, some));
  } catch {
    // The database has aborted the transaction, which also undoes the inserts. The original error is reported.
  }
}

/** Keeps the first message of each id. @throws MessageContractError if a later one differs */
export function distinctMessages<M extends FrozenMessage>(messages: readonly M[]): M[] {
  const byId = new Map<string, M>();
  for (const message of messages) {
    const first = byId.get(message.id);
    if (first === undefined) byId.set(message.id, message);
    else assertSameMessage(first, message);
  }

  return [...byId.values()];
}

/** @throws InvalidMessageError if the message is too large for the database */
export function assertStorable({ document }: FrozenMessage, { maxDocumentBytes: max }: SendingDialect): void {
  if (max !== undefined) checkDocumentSize(Buffer.byteLength(document), max);
}

/**
 * @throws MessageContractError unless both are the same message
 */
export function assertSameMessage(stored: StoredMessage, given: FrozenMessage): void {
  const differences = outboxDifferences(stored, given);

  if (differences.length > 0) {
    throw new MessageContractError(given.id, 'outbox', differences);
  }
}

async function newestOf(session: Sending, keys: readonly string[]): Promise<Map<string, Micros>> {
  const newest = new Map<string, Micros>();

  for (let start = 0; start < keys.length; start += batchSize) {
    const some = keys.slice(start, start + batchSize);
    for (const { key, createdAt } of await session.dialect.newestOfKeys(session, some)) {
      newest.set(key, Math.max(Number(createdAt), newest.get(key) ?? 0));
    }
  }

  return newest;
}

/**
 * Moves each creation time past the stored messages with the same key, so that clock skew between processes can't
 * reorder them.
 */
function orderAfter(newest: Map<string, Micros>, messages: readonly PendingMessage[], now: Micros): NewMessage[] {
  return messages.map(message => {
    const { key, createdAt: added } = message;
    const createdAt = key === null ? added : Math.max(added, (newest.get(key) ?? -1) + 1);
    if (key !== null) {
      newest.set(key, createdAt);
    }

    // Creation times are strictly increasing, so they may run ahead of the clock. Cap the due time at now, because
    // nothing would wake the outbox relay (`jobs.relay()`) when the message became due.
    return { ...message, createdAt, nextSendAt: Math.min(added, now) };
  });
}

/**
 * Where an insert locks the message that it repeats, the relay would wait for the caller's commit, so most duplicates
 * are found by a read beforehand. The others may be newer than the caller's snapshot, and only a locking read sees them.
 */
async function write(
  session: Sending,
  messages: readonly NewMessage[],
  inserted: Set<string>,
  firstTry?: InsertMessages,
): Promise<void> {
  const { tables, write, dialect } = session;
  let missing = dialect.locksDuplicates ? await withoutStored(session, messages) : messages;

  for (let tries = 0; missing.length > 0; tries++) {
    if (tries === maxTries) {
      throw new MessageRefusedError(missing[0]!.id, 'outbox');
    }

    const rows = await (tries === 0 && firstTry ? firstTry(missing) : write(insertOutboxMessages(tables, missing)));
    for (const { id } of rows) inserted.add(id);
    const skipped = missing.filter(({ id }) => !inserted.has(id));
    if (skipped.length === 0) break;
    // A message that conflicted but no longer exists was pruned in between, so insert it again.
    missing = await withoutStored(session, skipped, dialect.locksDuplicates && dialect.rowLock);
  }
}

/** @throws MessageContractError if an id is stored with a different message */
async function withoutStored({ tables, write }: Sending, messages: readonly NewMessage[], lock?: Raw) {
  const ids = messages.map(({ id }) => id);
  const rows = await write(readOutboxMessages(tables, ids, lock));
  const stored = new Map(rows.map(row => [row.id, row]));
  for (const message of messages) {
    const row = stored.get(message.id);
    if (row === undefined) continue;

    // Another release may have stored an older version, or other former names.
    const [earlier] = row.documentSha256 === message.documentSha256 ? [] : await write(readMessage(tables, row.id));
    const content = earlier && contentOf(earlier.document);
    const isSame =
      row.name === message.name && row.version === message.version
        ? typeof content === 'string' && content === contentOf(message.document)
        : content && message.isConversionOf?.({ ...row, content });
    assertSameMessage(isSame ? { ...message, destination: row.destination } : row, message);
  }

  return messages.filter(({ id }) => !stored.has(id));
}
