import { isUtf8 } from 'node:buffer';
import { sha256 } from '../../core/basics/text.ts';
import { settlesWithin } from '../../core/loops/waiting.ts';
import type { Message } from '../../core/messages/message.ts';
import type { DeadLetter, Envelope, KeyLocking } from '../../unit-of-work/broker-call.ts';
import { tryResultFor, type TryResult } from '../../unit-of-work/broker-inbox.ts';
import { snapshotOf } from '../../unit-of-work/dead-letter-format.ts';
import { mayReturnKey } from '../key-option.ts';
import type { DeliveryHandle, Source, StreamPlace } from '../source.ts';
import { DeadLetterKeeper, type KeeperParts, type Unreadable } from './dead-letter-keeper.ts';
import type { Received } from './held-message.ts';
import type { HeldMessages } from './held-messages.ts';
import { KeyLocks } from './key-locks.ts';
import { findSharedSource, type ReplayOwner } from './replay-rivals.ts';
import { Replays } from './replays.ts';

interface DeadLettersParts<Delivery> extends Omit<KeeperParts, 'isOnlyCopy' | 'onReplayAdopted'>, ReplayOwner {
  readonly source: Source<Delivery>;
  readonly held: Pick<HeldMessages, 'add' | 'hasBacklog'>;
  readonly concurrency: number;
  readonly stopping: AbortSignal;
  /** Returns null for a delivery that the source doesn't accept, and throws for an unreadable one. */
  readonly read: (delivery: Delivery) => Received | null;
  /** Throws what the consumer's `key` option throws. */
  readonly keyOf: (delivery: Delivery) => string | null;
  /** Undefined if the consumer orders by the sender's key. */
  readonly keyOption: ((delivery: Delivery) => string | null) | undefined;
  readonly attempt: (envelope: Envelope, locking?: KeyLocking) => Promise<TryResult>;
}

const tableCheckMs = 5000;
const lastPollMs = 3000;
const processed: TryResult = { outcome: 'processed', reply: 'ack' };

/** What `keepDeadLetters` adds to a consumer: it stores dead letters and unreadable deliveries, and runs their replays. */
export class DeadLetters<Delivery> {
  /** Undefined if the database runs one transaction at a time. */
  readonly locks: KeyLocks | undefined;
  readonly #parts: DeadLettersParts<Delivery> & KeeperParts;
  readonly #replays: Replays;
  #lastArrival = 0;
  /** The setting that lets one live message run at a time, which a handler may rely on. */
  #limitOption: string | undefined;
  #hasWarnedOfLimit = false;
  #hasWarnedOfOrder = false;

  constructor(parts: DeadLettersParts<Delivery>) {
    const { source, store, status, held, concurrency, stopping } = parts;
    const { announcements } = store;
    const locks = (this.locks = announcements && new KeyLocks({ store, announcements, status, stopping }));
    this.#replays = new Replays({
      store,
      locks,
      status,
      held,
      concurrency,
      take: (...given) => this.#takeReplay(...given),
    });
    this.#parts = {
      ...parts,
      isOnlyCopy: source.partitions !== undefined,
      onReplayAdopted: () => this.#replays.scanNow(),
    };
  }

  /** A consumer may start during a database outage, so this waits only briefly. @throws SchemaMissingError */
  async checkTable(): Promise<void> {
    // The poll spares the first messages their locks.
    const checked = this.#parts.store.check().then(() => this.locks?.poll().catch(() => {}));
    if (await settlesWithin(checked, tableCheckMs)) await checked;
  }

  limitedToOneBy(option: string): void {
    this.#limitOption = option;
  }

  withKeeper(received: Received, delivery: Delivery, handle: DeliveryHandle): Received {
    return { ...received, keeper: this.#keeperOf(received, delivery, handle) };
  }

  /** Holds a delivery that can't be read until it is stored. It waits for no key. */
  takeUnreadable(delivery: Delivery, handle: DeliveryHandle, error: unknown): void {
    const { message } = this.#asUnreadable(delivery);
    const partition = this.#parts.source.partitions?.partitionOf(delivery);
    // Only a log's delivery can be replayed, which needs its order.
    const key = partition === undefined ? null : this.#keyOfUnreadable(delivery);
    const keeper = this.#keeperOf({ message, key, unreadable: { error } }, delivery, handle);
    const attempt: Received['attempt'] = async () => ({ outcome: 'invalid', reply: 'reject', error });

    this.#parts.held.add({ message, key: null, partition, keeper, attempt }, handle);
  }

  /**
   * Once the consumer `hasOpened`, it claims replays until its stop, and keeps their claims until `drained` resolves.
   * Never rejects.
   */
  async run(hasOpened: Promise<boolean>, drained: Promise<unknown>): Promise<void> {
    const { consumer, store, status, stopping } = this.#parts;
    const ended = new AbortController();
    // Deliveries can arrive while the connection opens, and need a recent poll.
    const polling = this.locks?.run(ended.signal) ?? Promise.resolve();
    const polled = drained.then(() => (ended.abort(), settlesWithin(polling, lastPollMs)));

    if (await hasOpened) {
      findSharedSource(this.#parts, store, stopping).then(
        source => source !== undefined && status.sourceShared(consumer, source),
        () => {},
      );
      await this.#replays.run(stopping, drained);
    }
    await polled;
  }

  #takeReplay(envelope: Envelope, handle: DeliveryHandle): void {
    // Whatever the replay's key: only the user knows the keys of later messages, and of those on other replicas.
    if (this.#limitOption !== undefined && !this.#hasWarnedOfLimit) {
      this.#hasWarnedOfLimit = true;
      this.#parts.status.limitBypassed(this.#limitOption);
    }
    if (!this.#hasWarnedOfOrder && mayHaveOldKey(envelope, this.#parts.keyOption)) {
      this.#hasWarnedOfOrder = true;
      this.#parts.status.replayedWithOldKey(envelope.message.id);
    }

    const attempt = () => (envelope.delivery ? this.#replayUnreadable(envelope) : this.#attemptReplay(envelope));
    this.#parts.held.add({ ...envelope, isReplay: true, attempt }, handle);
  }

  #attemptReplay(envelope: Envelope): Promise<TryResult> {
    return this.#parts.attempt(envelope, this.locks?.forReplay(envelope));
  }

  #asUnreadable(delivery: Delivery): Unreadable {
    const { bodyOf, partitions } = this.#parts.source;
    return {
      message: unreadableMessage(bodyOf(delivery), partitions?.placeOf(delivery)),
      delivery: partitions?.fieldsOf(delivery),
    };
  }

  #keyOfUnreadable(delivery: Delivery): string | null {
    try {
      return this.#parts.keyOf(delivery);
    } catch {
      return this.#parts.source.keyOf(delivery);
    }
  }

  /** Reads a stored delivery with the current options. It stays stored until its message is processed, or stored itself. */
  async #replayUnreadable(stored: Envelope): Promise<TryResult> {
    const { message } = stored;
    const result = await this.#attemptRestored(stored);
    if (result.reply === 'requeue') return result;

    try {
      await this.#parts.store.finishUnreadable(message.id, result.outcome === 'invalid' ? result : null);
    } catch (error) {
      return tryResultFor(error);
    }
    return result.outcome === 'invalid' ? result : processed;
  }

  async #attemptRestored({ message, key, delivery: fields, ordinal }: Envelope): Promise<TryResult> {
    let received: Received | null;
    let keeper: DeadLetterKeeper;
    try {
      const { delivery, ...place } = this.#parts.source.partitions!.restore(fields!, bodyOfUnreadable(message));
      received = this.#parts.read(delivery);
      if (received === null) return processed;
      keeper = this.#keeperOf({ ...received, ordinal }, delivery, place);
    } catch (error) {
      return { outcome: 'invalid', reply: 'reject', error };
    }

    // Only a delivery that was stored with a key has been announced.
    const tried = await this.#attemptReplay({ ...received, key: key === null ? null : received.key });
    if (tried.outcome === 'invalid') return tried;

    const result = await keeper.follow(tried);
    keeper.close();
    // Its dead letter can't be stored, so the delivery stays the only copy.
    if (tried.reply === 'reject' && result.outcome === 'refused') {
      return { ...result, outcome: 'invalid', reply: 'reject' };
    }
    if (result.reply === 'reject') this.#parts.status.rejected(received.message.id, result.error);
    return result;
  }

  #keeperOf(
    { message, key, trace, ordinal, unreadable }: Envelope & Pick<DeadLetter, 'unreadable'>,
    delivery: Delivery,
    { position, sentAt, isRedelivery = false }: StreamPlace & { readonly isRedelivery?: boolean },
  ): DeadLetterKeeper {
    const { keyOf, addressOf, partitions } = this.#parts.source;
    const arrivedAt = (this.#lastArrival = Math.max(Date.now() * 1000, this.#lastArrival + 1));
    // An operator can search by the sender's key, even if this consumer keeps no order.
    const keyed = { key: key ?? keyOf(delivery), isOrdered: key !== null, isKeyExplicit: !!this.#parts.keyOption };
    const origin = { source: addressOf(delivery), partition: partitions?.partitionOf(delivery) };
    const place = { position, sentAt, isRedelivery, arrivedAt, ordinal };
    const letter = { message: snapshotOf(message), ...keyed, ...origin, ...place, trace, unreadable };

    return new DeadLetterKeeper(this.#parts, letter, () => this.#asUnreadable(delivery));
  }
}

/** Whether the consumer orders by key, and might give this replay another one. An edit of `key` can't be detected. */
function mayHaveOldKey(replay: Envelope, keyOption: ((delivery: never) => string | null) | undefined): boolean {
  if (keyOption === undefined) return replay.key === null ? !!replay.hasUnorderedKey : !!replay.isKeyExplicit;
  if (replay.key !== null && replay.isKeyExplicit !== false) return false;

  return mayReturnKey(keyOption);
}

/** Without a `place` in a log, equal bodies share one entry. */
function unreadableMessage(body: Uint8Array, place?: string): Message {
  const version = isUtf8(body) ? 'utf8' : 'base64';
  const content = Buffer.from(body.buffer, body.byteOffset, body.byteLength).toString(version);

  const hash = sha256(`${place ?? ''}${version} ${content}`);
  // An id has at most 255 characters, and the name of a topic alone may have 249.
  const id = place === undefined ? hash : `${place.slice(-200)}:${hash.slice(0, 12)}`;

  return { id: `unreadable:${id}`, name: 'unreadable', version, content };
}

function bodyOfUnreadable({ version, content }: Message): Buffer {
  return Buffer.from(content, version as BufferEncoding);
}
