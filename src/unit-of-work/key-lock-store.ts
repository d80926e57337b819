import { randomUUID } from 'node:crypto';
import {
  isCancelledStatement,
  isLockTimeout,
  isPermissionDenied,
  isSetTransactionTooLate,
  isTransient,
} from '../adapter/sql/database-errors.ts';
import {
  deleteAnnouncements,
  insertAnnouncement,
  lockNames,
  readAnnouncements,
  renewAnnouncement,
} from '../adapter/sql/key-locks.ts';
import type { Session } from '../adapter/sql/session.ts';
import { isJobsError } from '../core/basics/errors.ts';
import { sha256 } from '../core/basics/text.ts';
import type { AnnouncementAccess } from './broker-call.ts';

type Statements = Pick<Session, 'tables' | 'read' | 'write'>;

/** A frozen process keeps its locks, and the messages that wait for them must not keep their slots and connections. */
const lockWaitSeconds = 2;

/**
 * Makes the session's transaction wait for all others that have locked one of these keys. Returns false if that takes too
 * long. The transaction must then be rolled back.
 */
export async function lockKeys(session: Statements, consumer: string, keys: readonly string[]): Promise<boolean> {
  const names = keys.map(key => sha256(JSON.stringify([consumer, key])));
  const [insert, erase] = lockNames(session.tables, names);
  try {
    await session.write(session.tables.syntax.withLockTimeout(lockWaitSeconds, insert));
    await session.write(erase);
    return true;
  } catch (error) {
    if (isLockTimeout(error) || isCancelledStatement(error) || isTransient(error)) return false;
    throw error;
  }
}

/** Whether a try may have failed only because of its locks: a tenant's role can't take them, or they precede `set transaction`. */
export function isCausedByLocks(error: unknown, hasCallbackBegun: boolean): boolean {
  return hasCallbackBegun ? isSetTransactionTooLate(error) : isPermissionDenied(error);
}

/** The announcements of one consumer name. */
export class Announcements implements AnnouncementAccess {
  readonly #session: Statements;
  readonly #consumer: string;
  /** When this process first saw each one with its current count of renewals. */
  #seenAt = new Map<string, number>();

  constructor(session: Statements, consumer: string) {
    this.#session = session;
    this.#consumer = consumer;
  }

  async exist(now: number, expiresAfterMs: number): Promise<boolean> {
    const { read, write, tables } = this.#session;
    const rows = await read(readAnnouncements(tables, this.#consumer)).catch((error: unknown) => {
      // Without the table, no replay can run, and a lock would fail every message.
      if (isPermissionDenied(error) || (isJobsError(error) && error.code === 'SCHEMA_MISSING')) return [];
      throw error;
    });

    const versions = rows.map(row => `${row.message_id} ${row.ordinal}`);
    this.#seenAt = new Map(versions.map(version => [version, this.#seenAt.get(version) ?? now]));
    const expired = rows.flatMap((row, index) =>
      now - this.#seenAt.get(versions[index]!)! > expiresAfterMs ? row.message_id : [],
    );
    if (expired.length > 0) await write(deleteAnnouncements(tables, expired));
    return rows.length > 0;
  }

  async add(): Promise<string> {
    const { write, tables } = this.#session;
    const id = randomUUID();
    await write(insertAnnouncement(tables, id, this.#consumer));

    return id;
  }

  async renew(id: string): Promise<boolean> {
    const { write, tables } = this.#session;
    return (await write(renewAnnouncement(tables, id))).length > 0;
  }

  async delete(id: string): Promise<void> {
    const { write, tables } = this.#session;
    await write(deleteAnnouncements(tables, [id]));
  }
}
