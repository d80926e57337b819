import { permanentRefusal } from '../../core/basics/handler-errors.ts';
import type { Message } from '../../core/messages/message.ts';
import type { Envelope, StoredMessage } from '../../unit-of-work/broker-call.ts';
import { tryResultFor, type TryResult } from '../../unit-of-work/broker-inbox.ts';
import type { Source } from '../source.ts';
import { busyFor, DeadLetterKeeper, type KeeperParts } from './dead-letter-keeper.ts';
import { letterFor, type Arrival } from './letters.ts';

export interface StoredDeliveriesParts<Delivery> extends KeeperParts {
  readonly source: Source<Delivery>;
  readonly inbox: KeeperParts['inbox'] & {
    attempt(message: Message, work: () => Promise<void>, trace: Envelope['trace']): Promise<TryResult>;
  };
  /** Returns null for a delivery that the source doesn't accept, and throws for an unreadable one. */
  readonly read: (delivery: Delivery) => Envelope | null;
  /** Runs the handler. */
  readonly attempt: (envelope: Envelope) => Promise<TryResult>;
}

/** What today's options make of a stored delivery. */
type Reading<Delivery> =
  | { readonly is: 'message'; readonly envelope: Envelope; readonly delivery: Delivery; readonly place: Arrival }
  | { readonly is: 'unreadable'; readonly error: unknown }
  | { readonly is: 'filtered' };

/** Reading all stored messages would delay each handover. A change of `key` usually shows in the oldest ones. */
const sampleSize = 200;
const processed: TryResult = { outcome: 'processed', reply: 'ack' };

/** Runs stored messages through today's `read` and `key`, which may have been corrected since. */
export class StoredDeliveries<Delivery> {
  readonly #parts: StoredDeliveriesParts<Delivery>;

  constructor(parts: StoredDeliveriesParts<Delivery>) {
    this.#parts = parts;
  }

  /** Moves the stored messages to their current keys, so that a dead letter holds the key that live messages have. */
  async updateKeys(partition: string | undefined): Promise<void> {
    const { store } = this.#parts;
    for await (const sampled of store.oldest(sampleSize, partition)) {
      if (!this.#hasNewKey(sampled, this.#read(sampled))) continue;

      await store.prepareNewKeys();
      for await (const stored of store.oldest(2 ** 31 - 1, partition)) {
        const reading = this.#read(stored);
        if (this.#hasNewKey(stored, reading)) await this.#revise(stored, reading);
      }
      return;
    }
  }

  /** The message that its replay would deliver in its key's order. One that gets another key now may have been overtaken. */
  inOrder(stored: StoredMessage): Message | undefined {
    const reading = this.#read(stored) ?? { is: 'message', envelope: stored };
    if (reading.is !== 'message' || isMoved(stored, reading.envelope)) return undefined;

    return reading.envelope.message;
  }

  /** Never rejects. */
  attempt(stored: StoredMessage): Promise<TryResult> {
    return this.#attempt(stored).catch(tryResultFor);
  }

  async #attempt(stored: StoredMessage): Promise<TryResult> {
    const { source, inbox, attempt } = this.#parts;
    // A revoked replay keeps its claim until its turn, so that the next owner can't run it beside our running message.
    if (source.owns?.(stored.partition) === false) return busyFor(0);

    const reading = this.#read(stored);
    if (reading === undefined) return attempt(stored);
    // It has had its turn in another key, so it must wait for a new one.
    if (this.#hasNewKey(stored, reading) && (await this.#revise(stored, reading))) return busyFor(0);
    if (stored.isUnreadable) return this.#attemptUnreadable(stored, reading);

    if (reading.is !== 'message') {
      const refusal =
        reading.is === 'unreadable' && permanentRefusal('`read` or `key` has failed.', { cause: reading.error });
      return inbox.attempt(stored.message, async () => (refusal ? Promise.reject(refusal) : undefined), stored.trace);
    }

    const { name, version, content } = reading.envelope.message;
    const isSame =
      name === stored.message.name && version === stored.message.version && content === stored.message.content;
    return attempt(isSame || (await this.#revise(stored, reading)) ? reading.envelope : stored);
  }

  /** The delivery stays stored until its message is processed, or stored itself. */
  async #attemptUnreadable({ message }: StoredMessage, reading: Reading<Delivery>): Promise<TryResult> {
    const result = await this.#attemptRestored(reading);
    if (result.reply === 'requeue') return result;

    await this.#parts.store.finishUnreadable(message.id, result.outcome === 'invalid' ? result : null);
    return result.outcome === 'invalid' ? result : processed;
  }

  async #attemptRestored(reading: Reading<Delivery>): Promise<TryResult> {
    if (reading.is === 'filtered') return processed;
    if (reading.is === 'unreadable') return { outcome: 'invalid', reply: 'reject', error: reading.error };

    const { source, status, attempt } = this.#parts;
    const { envelope, delivery, place } = reading;
    const keeper = new DeadLetterKeeper(
      this.#parts,
      letterFor(source, delivery, envelope, { ...place, isRedelivery: true }),
    );
    const tried = await attempt(envelope);
    if (tried.outcome === 'invalid') return tried;

    const result = await keeper.follow(tried);
    keeper.close();
    // Its dead letter can't be stored, so the delivery stays the only copy.
    if (tried.reply === 'reject' && result.outcome === 'refused') {
      return { ...result, outcome: 'invalid', reply: 'reject' };
    }
    if (result.reply === 'reject') status.rejected(envelope.message.id, result.error);
    return result;
  }

  /** Returns undefined if only the result of an earlier `read` is stored. */
  #read({ copy, message, trace, ordinal, isUnreadable }: StoredMessage): Reading<Delivery> | undefined {
    if (copy === undefined) return undefined;

    try {
      const { delivery, ...place } = this.#parts.source.restore(copy.fields, copy.body);
      const read = this.#parts.read(delivery);
      if (read === null) return { is: 'filtered' };

      // Its receipt has the stored id, so under another one it could take effect twice.
      const same = isUnreadable || read.message.id === message.id ? read.message : { ...read.message, id: message.id };
      return {
        is: 'message',
        envelope: { ...read, message: same, trace: read.trace ?? trace, ordinal },
        delivery,
        place,
      };
    } catch (error) {
      return { is: 'unreadable', error };
    }
  }

  /** A `key` that differs at every call, such as a random one, would otherwise move the message for ever. */
  #hasNewKey(
    stored: StoredMessage,
    reading: Reading<Delivery> | undefined,
  ): reading is Reading<Delivery> & { is: 'message'; isMoved: true } {
    if (reading?.is !== 'message' || reading.envelope.key === stored.key) return false;

    const again = this.#read(stored);
    return again?.is === 'message' && again.envelope.key === reading.envelope.key;
  }

  /** Returns false if the stored message is unchanged. */
  async #revise(
    stored: StoredMessage,
    { envelope, delivery, place }: Reading<Delivery> & { is: 'message' },
  ): Promise<boolean> {
    const { source, store } = this.#parts;
    const letter = letterFor(source, delivery, envelope, { ...place, isRedelivery: true })();
    const asStored = stored.isUnreadable && { message: stored.message, unreadable: { error: undefined } };
    const { answer } = await store.revise({ ...letter, ...asStored }, isMoved(stored, envelope));

    return answer === 'stored' || answer === 'moved';
  }
}

function isMoved(stored: StoredMessage, { key }: Envelope): boolean {
  return key !== null && key !== stored.key;
}
