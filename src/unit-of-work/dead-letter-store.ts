import { randomUUID } from 'node:crypto';
import { isPermissionDenied } from '../adapter/sql/database-errors.ts';
import { deleteContent, storedKey } from '../adapter/sql/inbox-content.ts';
import { receiptExists, reviveReceipts } from '../adapter/sql/inbox.ts';
import {
  abandonClaims,
  anyLegacyContent,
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
  readStored,
  refreshContent,
  renewClaims,
  requeueClaims,
  unlistedContent,
  type ClaimedRow,
  type Claims,
  type DueRow,
  type NextRow,
  type Owner,
} from '../adapter/sql/replays.ts';
import type { Session } from '../adapter/sql/session.ts';
import type { Run } from '../adapter/sql/statement.ts';
import { microsOfMs, type Clock, type Micros } from '../core/basics/clock.ts';
import { errorText } from '../core/basics/error-text.ts';
import { isJobsError, SchemaMissingError } from '../core/basics/errors.ts';
import { sha256 } from '../core/basics/text.ts';
import { withPriority } from '../core/loops/connection-priority.ts';
import { checkedDelivery, type Delivery } from '../core/messages/message.ts';
import { replayTiming } from '../core/messages/replay-timing.ts';
import type { Claimed, DeadLetter, DeadLetterAccess, ReplaySources, Stored } from './broker-call.ts';
import { documentOf, envelopeOf, laneOf, placeIn, withPlace } from './dead-letter-format.ts';
import { insertIntoOrder } from './dead-letter-order.ts';
import { Announcements } from './key-lock-store.ts';

export interface DeadLetterStoreParts {
  readonly session: Session;
  readonly clock: Clock;
  readonly leaseMs: number;
  /** The database's limit for one document. @default 32 MiB */
  readonly maxBytes: number | undefined;
  readonly hasOneWriter: boolean;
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
  readonly announcements: Announcements | undefined;
  readonly noticeMs = replayTiming.noticeMs;
  readonly #session: Statements;
  readonly #clock: Clock;
  readonly #maxBytes: number;
  readonly #consumer: string;
  readonly #owner: Owner;
  readonly #sources: ReplaySources;
  readonly #lane: string;
  readonly #token = randomUUID();
  /** Where the next scan continues, so that it doesn't pass the same blocked messages again. */
  #scanAfter: DueRow | null = null;
  #isPassingBlocked = false;

  constructor(
    { session, clock, leaseMs, maxBytes = 32 * 2 ** 20, hasOneWriter }: DeadLetterStoreParts,
    consumer: string,
    { addresses, ...sources }: ReplaySources,
  ) {
    this.leaseMs = leaseMs;
    this.#session = withPoolPriority(session);
    this.#clock = clock;
    this.#maxBytes = maxBytes;
    this.#consumer = consumer;
    this.#owner = { consumer, legacySource: sources.legacyAddress && storedKey(sources.legacyAddress) };
    this.#lane = laneOf(addresses[0] ?? '');
    this.#sources = { ...sources, addresses: addresses.map(storedKey) };
    this.announcements = hasOneWriter ? undefined : new Announcements(this.#session, consumer);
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
    const { message, unreadable } = letter;
    let delivery: Delivery;
    let document: string;
    try {
      delivery = checkedDelivery(message, this.#consumer);
      document = documentOf(letter, this.#maxBytes);
    } catch (error) {
      return { answer: 'not_storable', error };
    }

    const answer = await atomically(async run => {
      if (unreadable) await run(insertUnreadableReceipt(tables, delivery, errorText(unreadable.error), this.#after(0)));
      const [receipt] = await run(lockListedReceipt(tables, delivery));

      return receipt && this.#write(run, letter, document, Number(receipt.received_at));
    });
    if (answer !== undefined) return { answer };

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
    if (stored!.length > 0) await write(queueContent(tables, this.#consumer, stored!, this.#after(0)));
    if (unreadable!.length > 0) await write(deadLetterReceipts(tables, this.#consumer, unreadable!, this.#after(0)));
    if (rows.length === sweptPerRead) await this.sweep();
  }

  async hasLegacyLetters(address: string): Promise<boolean> {
    const { read, tables } = this.#session;
    return (await read(anyLegacyContent(tables, this.#consumer, storedKey(address)))).length > 0;
  }

  async scan(limit: number, withOrdered: boolean): ReturnType<DeadLetterAccess['scan']> {
    const { read, tables } = this.#session;
    const size = this.#isPassingBlocked ? longestScan : 2 * limit;
    const rows = await read(dueReplays(tables, this.#owner, this.#after(0), this.#scanAfter, size));
    const claimable = rows.filter(row => this.#canClaim(row));
    // Two messages of a key can have equal ordinals. Claimed together, they would block each other forever.
    const found = claimable
      .filter(row => withOrdered || row.ordering_key === null)
      .filter(isFirstOfKey)
      .slice(0, limit);
    this.#scanAfter = found[limit - 1] ?? rows[size - 1] ?? null;
    this.#isPassingBlocked = found.length === 0 && this.#scanAfter !== null;

    const hasOrdered = claimable.some(row => row.ordering_key !== null);
    return { ids: idsOf(found), hasMore: this.#scanAfter !== null, hasOrdered };
  }

  async nextOf(keys: readonly string[]): ReturnType<DeadLetterAccess['nextOf']> {
    const { read, tables } = this.#session;
    const heads =
      keys.length === 0 ? [] : await read(nextReplays(tables, this.#owner, this.#after(0), keys.map(storedKey)));
    const found = heads.filter(row => this.#canClaim(row));

    return { ids: idsOf(found), hasMore: found.length < heads.length };
  }

  async claim(ids: readonly string[]): Promise<Claimed[]> {
    const { read, write, tables } = this.#session;
    if (ids.length === 0) return [];

    const won = await write(claimReplays(tables, this.#claims(ids), this.#after(this.leaseMs), this.#after(0)));
    const claimed = won.length === 0 ? [] : (await read(readClaimed(tables, this.#claims(ids)))).map(toClaimed);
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

  /** Call it with the receipt locked. */
  async #write(run: Run, letter: DeadLetter, document: string, receivedAt: Micros): Promise<'stored' | 'moved'> {
    const { tables } = this.#session;
    const { message, key, position } = letter;
    // The receipt has the time of an earlier delivery, but only to the millisecond.
    const arrivedAt = Math.min(letter.arrivedAt, receivedAt + 1000);
    const sentAt = position !== undefined ? letter.sentAt : letter.isRedelivery ? undefined : arrivedAt;
    const [known] = await run(readStored(tables, this.#consumer, message.id));
    const place = (known && placeIn(known.head)) ?? { lane: laneOf(letter.source, letter.partition), position, sentAt };
    const row = {
      message_id: message.id,
      consumer: this.#consumer,
      source: storedKey(letter.source),
      ordering_key: key === null ? null : storedKey(key),
      ordered: letter.isOrdered,
      state: letter.unreadable && letter.delivery === undefined ? 'unreadable' : 'stored',
      document: withPlace(document, place),
    } as const;
    const wanted = { ...place, ordinal: place.position ?? arrivedAt, receivedAt };
    const insertion = { row, letter: wanted, isPartition: letter.partition !== undefined, now: this.#after(0) };

    if (known === undefined) {
      const ordinal = letter.ordinal ?? (row.ordered ? await insertIntoOrder(run, tables, insertion) : wanted.ordinal);
      await run(insertContent(tables, { ...row, ordinal }));
      return 'stored';
    }

    // It keeps its place in the order, unless a corrected `key` has put it into another.
    const hasNewKey = row.ordered && !(known.ordered && known.ordering_key === row.ordering_key);
    await run(
      refreshContent(tables, hasNewKey ? { ...row, ordinal: await insertIntoOrder(run, tables, insertion) } : row),
    );
    return known.state === 'queued' && known.source !== row.source ? 'moved' : 'stored';
  }

  #canClaim({ source, is_next, legacy_head }: NextRow): boolean {
    const { addresses, matches } = this.#sources;
    const isOwn = legacy_head === null ? addresses.includes(source) || matches?.(source) : this.#mayBeOwn(legacy_head);

    return Number(is_next) === 1 && isOwn === true;
  }

  /**
   * Only version 1.4.0 stores no place. A row that has one belongs to the default virtual host, unless it is from this
   * queue or from Kafka, and was given the bare name for a rollback.
   */
  #mayBeOwn(head: string): boolean {
    const place = placeIn(head);
    return place === undefined || place.lane === this.#lane || place.position !== undefined;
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

    const keys = ordered ? {} : { key: null, hasUnorderedKey: envelope.key !== null };
    return { id, key, turn, envelope: { ...envelope, ...keys, ordinal: Number(row.ordinal) } };
  } catch (error) {
    return { id, key, turn: 'undecodable', error };
  }
}
