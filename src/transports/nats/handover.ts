import type { JsMsg } from '@nats-io/jetstream';
import { Backoff, sleep } from '../../core/loops/waiting.ts';
import type { DeliveryHandle } from '../source.ts';
import type { Durable } from './durable.ts';

interface HandoverParts {
  readonly durable: Durable;
  /** The deliveries of this connection, including those that are held back. */
  readonly unanswered: ReadonlySet<JsMsg>;
  readonly isStandby: () => boolean;
  readonly take: (message: JsMsg, handle: DeliveryHandle) => void;
  /** Called when `room` has grown. */
  readonly onRoom: () => void;
  readonly fail: (error: Error) => void;
  readonly closing: AbortSignal;
}

interface Gap {
  since: number;
  /** How many more deliveries to pull. */
  room: number;
  readonly heldBack: Array<[JsMsg, DeliveryHandle]>;
}

/** The server sends redeliveries first, so a pull that brings none has found them all. */
const roomAfterRedelivery = 100;
/** Beyond `ack_wait`, for the pull that brings the redeliveries. */
const graceMs = 5000;

/**
 * Keeps new messages from overtaking those that another connection has left unanswered, which NATS redelivers only after
 * `ack_wait`. The server numbers all deliveries of a durable. After a gap in those numbers, this holds deliveries back
 * until no other connection has an unanswered one, and then passes them on in the order of the stream.
 */
export class Handover {
  readonly #parts: HandoverParts;
  #gap: Gap | null = null;
  #lastDelivery = -1;
  #hasEnded = false;

  constructor(parts: HandoverParts) {
    this.#parts = parts;
  }

  /** Undefined unless it holds deliveries back. */
  get room(): number | undefined {
    return this.#gap?.room;
  }

  /** Call it before the first pull. If nothing is unanswered, the first delivery needn't wait. */
  async begin(): Promise<void> {
    const info = await this.#parts.durable.refresh();
    if (info?.num_ack_pending === 0) this.#lastDelivery = info.delivered.consumer_seq;
  }

  take(message: JsMsg, handle: DeliveryHandle): void {
    const { deliverySequence } = message.info;
    if (deliverySequence !== this.#lastDelivery + 1 && !this.#hasEnded) this.#openGap();
    this.#lastDelivery = deliverySequence;

    const gap = this.#gap;
    if (gap === null) return this.#parts.take(message, handle);

    gap.heldBack.push([message, handle]);
    gap.room = message.redelivered ? roomAfterRedelivery : Math.max(gap.room - 1, 0);
    if (message.redelivered) this.#parts.onRoom();
  }

  /** Call it when the consumer stops, which then only returns the messages. */
  end(): void {
    this.#hasEnded = true;
    this.#passOn();
  }

  #openGap(): void {
    if (this.#gap !== null) return void (this.#gap.since = performance.now());

    this.#gap = { since: performance.now(), room: 0, heldBack: [] };
    this.#waitForOthers(this.#gap).catch(this.#parts.fail);
  }

  async #waitForOthers(gap: Gap): Promise<void> {
    const { durable, unanswered, closing, onRoom, isStandby } = this.#parts;

    for (const delays = new Backoff(20, 500); this.#gap === gap && !closing.aborted;) {
      const [since, before] = [gap.since, [...unanswered]];
      const pending = (await durable.refresh())?.num_ack_pending ?? Infinity;
      // Only a message that was unanswered both before and after the server has counted is surely in its count.
      const own = new Set(before.flatMap(message => (unanswered.has(message) ? message.seq : [])));
      // Without the lease it can't pull the redeliveries, so that time proves nothing.
      if (isStandby()) gap.since = performance.now();
      const isOverdue = performance.now() > since + durable.longestAckWaitMs + graceMs;
      if (closing.aborted) return;
      if (since === gap.since && (pending <= own.size || isOverdue)) return this.#passOn();

      gap.room ||= 1;
      onRoom();
      await sleep(delays.next(), closing);
    }
  }

  #passOn(): void {
    const heldBack = this.#gap?.heldBack ?? [];
    this.#gap = null;
    for (const [message, handle] of heldBack.toSorted(([a], [b]) => a.seq - b.seq)) this.#parts.take(message, handle);
    this.#parts.onRoom();
  }
}
