import { randomUUID } from 'node:crypto';
import { isPermissionDenied } from '../adapter/sql/database-errors.ts';
import { deleteContent, storedKey } from '../adapter/sql/inbox-content.ts';
import { receiptExists, reviveReceipts } from '../adapter/sql/inbox.ts';
import {
  abandonClaims,
  claimReplays,
  deadLetterReceipts,
  dueReplays,
  finishUnreadableReceipt,
  insertContent,
  insertUnreadableReceipt,
  lockListedReceipt,
  nextReplays,
  probeContent,
  queueContent,
  readClaimed,
  renewClaims,
  requeueClaims,
  unlistedContent,
  type ClaimedRow,
  type Claims,
  type DueRow,
  type Owner,
} from '../adapter/sql/replays.ts';
import type { Session } from '../adapter/sql/session.ts';
import { microsOfMs, type Clock, type Micros } from '../core/basics/clock.ts';
import { errorText } from '../core/basics/error-text.ts';
import { isJobsError, SchemaMissingError } from '../core/basics/errors.ts';
import { sha256 } from '../core/basics/text.ts';
import { withPriority } from '../core/loops/connection-priority.ts';
import { checkedDelivery, type Delivery } from '../core/messages/message.ts';
import type { Claimed, DeadLetter, DeadLetterAccess, Stored } from './broker-call.ts';
import { documentOf, envelopeOf } from './dead-letter-format.ts';

export interface DeadLetterStoreParts {
  readonly session: Session;
  readonly clock: Clock;
  readonly leaseMs: number;
  /** The database's limit for one document. @default 32 MiB */
  readonly maxBytes: number | undefined;
}

type Statements = Pick<Session, 'tables' | 'read' | 'write' | 'atomically'>;

const sweptPerRead = 500;
const longestScan = 1000;

/**
 * The stored dead letters of one consumer, and the queue of those that are replayed. A claim only orders the replays
 * of a key. The receipt still ensures that each message takes effect once.
 */
export class DeadLetterStore implements DeadLetterAccess {
  readonly leaseMs: number;
  readonly #session: Statements;
  readonly #clock: Clock;
  readonly #maxBytes: number;
  readonly #consumer: string;
  readonly #owner: Owner;
  readonly #token = randomUUID();
  /** Where the next scan continues, so that it doesn't pass the same blocked messages again. */
  #scanAfter: DueRow | null = null;
  #isPassingBlocked = false;

  constructor(
    { session, clock, leaseMs, maxBytes = 32 * 2 ** 20 }: DeadLetterStoreParts,
    consumer: string,
    source: string,
  ) {
    this.leaseMs = leaseMs;
    this.#session = withPoolPriority(session);
    this.#clock = clock;
    this.#maxBytes = maxBytes;
    this.#consumer = consumer;
    this.#owner = { consumer, source: storedKey(source) };
  }

  async check(): Promise<void> {
    const { write, tables } = this.#session;
    try {
      for (const probe of probeContent(tables)) await write(probe);
    } catch (error) {
      if (isPermissionDenied(error)) {
        throw new SchemaMissingError({
          grants: [`select, insert, update, delete on ${tables.content.sql}`],
          cause: error,
        });
      }
      if (isJobsError(error) && error.code === 'SCHEMA_MISSING') {
        throw new SchemaMissingError({
          missing: ['durable_inbox_content, which `keepDeadLetters` needs'],
          cause: error,
        });
      }
    }
  }

  async store(letter: DeadLetter): Promise<Stored> {
    const { read, atomically, tables } = this.#session;
    const { message, key, unreadable } = letter;
    let delivery: Delivery;
    let document: string;
    try {
      delivery = checkedDelivery(message, this.#consumer);
      document = documentOf(letter, this.#maxBytes);
    } catch (error) {
      return { answer: 'not_storable', error };
    }

    const isListed = await atomically(async run => {
      if (unreadable) await run(insertUnreadableReceipt(tables, delivery, errorText(unreadable.error), this.#after(0)));
      const [receipt] = await run(lockListedReceipt(tables, delivery));
      if (receipt === undefined) return false;

      await run(
        insertContent(tables, {
          message_id: message.id,
          ...this.#owner,
          ordering_key: key === null ? null : storedKey(key),
          ordered: letter.isOrdered,
          // The receipt has the time of an earlier delivery, but only to the millisecond.
          ordinal: letter.position ?? Math.min(letter.arrivedAt, Number(receipt.received_at) + 1000),
          state: unreadable && letter.delivery === undefined ? 'unreadable' : 'stored',
          document,
        }),
      );
      return true;
    });
    if (isListed) return { answer: 'stored' };

    return (await read(receiptExists(tables, message.id, this.#consumer))).length > 0
      ? { answer: 'not_listed' }
      : { answer: 'not_storable', error: new Error('Its receipt is in another database.') };
  }

  async sweep(): Promise<void> {
    const { read, write, tables } = this.#session;
    const rows = await read(unlistedContent(tables, this.#consumer, sweptPerRead));
    const open = rows.filter(({ receipt }) => receipt !== null && receipt !== 'processed');
    const [unreadable, stored] = ['unreadable', 'stored'].map(wanted =>
      idsOf(open.filter(row => row.state === wanted)),
    );

    await this.delete(idsOf(rows.filter(row => !open.includes(row))));
    if (stored!.length > 0) await write(queueContent(tables, this.#consumer, stored!));
    if (unreadable!.length > 0) await write(deadLetterReceipts(tables, this.#consumer, unreadable!, this.#after(0)));
    if (rows.length === sweptPerRead) await this.sweep();
  }

  async scan(limit: number): Promise<{ readonly ids: string[]; readonly hasMore: boolean }> {
    const { read, tables } = this.#session;
    const size = this.#isPassingBlocked ? longestScan : 2 * limit;
    const rows = await read(dueReplays(tables, this.#owner, this.#after(0), this.#scanAfter, size));
    // Two messages of a key can have equal ordinals. Claimed together, they would block each other forever.
    const found = rows
      .filter(row => Number(row.is_next) === 1)
      .filter(isFirstOfKey)
      .slice(0, limit);
    this.#scanAfter = found[limit - 1] ?? rows[size - 1] ?? null;
    this.#isPassingBlocked = found.length === 0 && this.#scanAfter !== null;

    return { ids: idsOf(found), hasMore: this.#scanAfter !== null };
  }

  async nextOf(keys: readonly string[]): Promise<string[]> {
    const { read, tables } = this.#session;
    if (keys.length === 0) return [];

    return idsOf(await read(nextReplays(tables, this.#owner, this.#after(0), keys.map(storedKey))));
  }

  async claim(ids: readonly string[]): Promise<Claimed[]> {
    const { read, write, tables } = this.#session;
    if (ids.length === 0) return [];

    const won = idsOf(await write(claimReplays(tables, this.#claims(ids), this.#after(this.leaseMs), this.#after(0))));
    const claimed = won.length === 0 ? [] : (await read(readClaimed(tables, this.#claims(won)))).map(toClaimed);
    // Only now, so that the broker's copy can't overtake an earlier message, and a replay that nobody runs stays listed.
    const starting = claimed.flatMap(({ turn, id }) => (turn === 'next' ? id : []));
    if (starting.length > 0) await write(reviveReceipts(tables, starting, this.#consumer, this.#after(0)));

    return claimed;
  }

  async renew(ids: readonly string[]): Promise<void> {
    const { write, tables } = this.#session;
    if (ids.length > 0) await write(renewClaims(tables, this.#claims(ids), this.#after(this.leaseMs)));
  }

  async requeue(ids: readonly string[], afterMs: number): Promise<void> {
    const { write, tables } = this.#session;
    if (ids.length > 0) await write(requeueClaims(tables, this.#claims(ids), this.#after(afterMs)));
  }

  async finishUnreadable(id: string, failure: { readonly error: unknown } | null): Promise<void> {
    const { write, tables } = this.#session;
    const error = failure && errorText(failure.error);
    await write(finishUnreadableReceipt(tables, this.#consumer, id, error, this.#after(0)));
  }

  async abandon(ids: readonly string[]): Promise<void> {
    const { write, tables } = this.#session;
    if (ids.length > 0) await write(abandonClaims(tables, this.#claims(ids)));
  }

  async delete(ids: readonly string[]): Promise<void> {
    const { write, tables } = this.#session;
    if (ids.length > 0) await write(deleteContent(tables, this.#consumer, ids));
  }

  #claims(ids: readonly string[]): Claims {
    return { consumer: this.#consumer, token: this.#token, ids };
  }

  #after(ms: number): Micros {
    return this.#clock.now() + microsOfMs(Math.ceil(ms));
  }
}

/**
 * Behind a backlog in the pool, a timeout while storing would pause the whole consumer, and the claims of replays would
 * expire. Only the consumer's held messages and its one loop of replays send statements, so their number is bounded.
 */
function withPoolPriority(session: Session): Statements {
  return {
    get tables() {
      return session.tables;
    },
    read: command => withPriority(() => session.read(command)),
    write: command => withPriority(() => session.write(command)),
    atomically: work => withPriority(() => session.atomically(work)),
  };
}

function idsOf(rows: ReadonlyArray<{ readonly message_id: string }>): string[] {
  return rows.map(row => row.message_id);
}

function isFirstOfKey({ ordering_key: key }: DueRow, index: number, rows: readonly DueRow[]): boolean {
  return key === null || rows.findIndex(row => row.ordering_key === key) === index;
}

function toClaimed({ message_id: id, ordered, turn, name, version, document, ...row }: ClaimedRow): Claimed {
  const key = ordered ? row.ordering_key : null;
  if (turn !== 'next') return { id, key, turn };

  try {
    const envelope = envelopeOf({ id, name: name!, version: version! }, document);
    // Its try would be invalid, and leave a receipt that is reset and no longer listed.
    if (sha256(envelope.message.content) !== row.content_hash) throw new Error('Its stored content was edited.');

    return { id, key, turn, envelope: ordered ? envelope : { ...envelope, key: null } };
  } catch (error) {
    return { id, key, turn: 'undecodable', error };
  }
}
