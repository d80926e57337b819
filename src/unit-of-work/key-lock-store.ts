import { randomUUID } from 'node:crypto';
import {
  isCancelledStatement,
  isLockTimeout,
  isPermissionDenied,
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
import { microsOfMs, type Clock } from '../core/basics/clock.ts';
import { isJobsError } from '../core/basics/errors.ts';
import { sha256 } from '../core/basics/text.ts';
import type { AnnouncementAccess } from './broker-call.ts';

type Statements = Pick<Session, 'tables' | 'read' | 'write'>;

/** Rolls a message's transaction back before its callback. The try is `busy`, and counts no failure. */
export class KeyBusyError extends Error {}

/**
 * Makes the session's transaction wait for all others that have locked one of these keys.
 *
 * @throws KeyBusyError if the database ends the wait
 */
export async function lockKeys(session: Statements, consumer: string, keys: readonly string[]): Promise<void> {
  const names = keys.map(key => sha256(JSON.stringify([consumer, key])));
  try {
    for (const statement of lockNames(session.tables, names)) await session.write(statement);
  } catch (error) {
    const isBusy = isLockTimeout(error) || isCancelledStatement(error) || isTransient(error);
    throw isBusy ? new KeyBusyError('Another transaction has locked the ordering key.', { cause: error }) : error;
  }
}

/** The announcements of one consumer name. */
export class Announcements implements AnnouncementAccess {
  readonly #session: Statements;
  readonly #clock: Clock;
  readonly #consumer: string;

  constructor(session: Statements, clock: Clock, consumer: string) {
    this.#session = session;
    this.#clock = clock;
    this.#consumer = consumer;
  }

  async exist(): Promise<boolean> {
    const { read, write, tables } = this.#session;
    const rows = await read(readAnnouncements(tables, this.#consumer)).catch((error: unknown) => {
      // Without the table, no replay can run, and a lock would fail every message.
      if (isPermissionDenied(error) || (isJobsError(error) && error.code === 'SCHEMA_MISSING')) return [];
      throw error;
    });

    const expired = rows.flatMap(row => (Number(row.due_at) < this.#clock.now() ? row.message_id : []));
    if (expired.length > 0) await write(deleteAnnouncements(tables, expired));
    return rows.length > 0;
  }

  async add(forMs: number): Promise<string> {
    const { write, tables } = this.#session;
    const id = randomUUID();
    await write(insertAnnouncement(tables, id, this.#consumer, this.#clock.now() + microsOfMs(forMs)));

    return id;
  }

  async renew(id: string, forMs: number): Promise<boolean> {
    const { write, tables } = this.#session;
    return (await write(renewAnnouncement(tables, id, this.#clock.now() + microsOfMs(forMs)))).length > 0;
  }

  async delete(id: string): Promise<void> {
    const { write, tables } = this.#session;
    await write(deleteAnnouncements(tables, [id]));
  }
}
