import { runDetached } from '../../core/loops/async-context.ts';
import { Backoff } from '../../core/loops/waiting.ts';
import type { Message } from '../../core/messages/message.ts';
import type { Envelope } from '../../unit-of-work/broker-call.ts';
import type { BrokerInbox, TryResult } from '../../unit-of-work/broker-inbox.ts';
import type { Answer, DeliveryHandle, FetchWindow } from '../source.ts';
import { BatchCollector, type Batch, type BatchMembership } from './batch-collector.ts';
import type { ConsumerStatus } from './consumer-status.ts';
import type { DeadLetterKeeper } from './dead-letter-keeper.ts';
import { InboxOutage } from './inbox-outage.ts';
import { KeyOrder } from './key-order.ts';

export interface Received extends Envelope {
  /** Set for a delivery from a log. Its key and its id count only within the partition. */
  readonly partition?: string | undefined;
  /** Whether it is a stored dead letter. The database keeps its place among the replays of its key. */
  readonly isReplay?: boolean;
  /** Set for a broker's delivery to a consumer with `keepDeadLetters`. */
  readonly keeper?: DeadLetterKeeper;
  /** Undefined if the message runs alone. */
  readonly batch?: Batchable | undefined;
  /** Tries to handle the message once, alone. Never rejects. */
  attempt(): Promise<TryResult>;
}

export interface Batchable extends BatchMembership {
  /** Tries the members in one transaction. Those without a result must run alone. Never rejects. */
  attempt(members: readonly Received[]): Promise<ReadonlyArray<TryResult | undefined>>;
}

interface HeldMessagesParts {
  readonly concurrency: number;
  readonly window: FetchWindow;
  readonly status: ConsumerStatus;
  readonly inbox: Pick<BrokerInbox<never>, 'probe' | 'listNearLimit' | 'countStarted'>;
}

interface Held {
  readonly received: Received;
  handles: DeliveryHandle[];
  /** Its share of `maxHeld`: duplicates are answered together, but each one is a delivery in memory. */
  weight: number;
  /** Set when the broker may discard the message. Resolves after the write that lists it in `jobs.inbox`. */
  listed: Promise<unknown> | null;
  /** Whether its last try couldn't reach the inbox (the database table that records handled messages). */
  wasUnavailable?: boolean;
  polls: Backoff | null;
  timer: NodeJS.Timeout | undefined;
}

const maxHeldChars = 64 * 2 ** 20;
const busyReplayMs = 3000;

/**
 * The messages that a consumer has received and not finished. A message that waits for a retry, the database or an
 * earlier message with its ordering key takes no concurrency slot. A message outlives its delivery, so a redelivery
 * keeps its position among those of its key. A batch takes one slot, and has at most one message of each key.
 */
export class HeldMessages {
  readonly #concurrency: number;
  readonly #status: ConsumerStatus;
  readonly #inbox: HeldMessagesParts['inbox'];
  readonly #window: FetchWindow;
  readonly #slots: ConsumerSlots<Held | Batch<Held>>;
  readonly #batches: BatchCollector<Held>;
  readonly #outage: InboxOutage;
  readonly #stall: ConsumerStallWatch;
  /** In order of arrival. */
  readonly #all = new Set<Held>();
  readonly #byId = new Map<string, Held>();
  readonly #order: KeyOrder<Held>;
  /**
   * The messages that may have crashed a process, and wait to run one at a time. A crash can leave hundreds, so only the
   * first polls often, and it wakes the next.
   */
  readonly #suspects = new Set<Held>();
  #weight = 0;
  #chars = 0;
  /** The mean content length of the held messages at the last delivery. */
  #meanChars: number | null = null;
  #onIdle: (() => void) | null = null;
  /** Called when `freeCapacity` or `isPaused` may have changed. */
  onChange: () => void = () => {};

  constructor({ concurrency, window, status, inbox }: HeldMessagesParts) {
    this.#concurrency = concurrency;
    this.#status = status;
    this.#inbox = inbox;
    this.#window = window;
    this.#slots = new ConsumerSlots(concurrency, (item, isRetry) => {
      void ('members' in item ? this.#runBatch(item) : this.#run(item, isRetry));
    });
    this.#batches = new BatchCollector(
      batch => this.#slots.enqueue(batch, false),
      () => this.#advance(),
    );
    this.#order = new KeyOrder({
      start: (held, isRetry) => (isRetry ? this.#slots.enqueue(held, true) : this.#admit(held)),
      countStarted: async messages => (this.#isStopping ? null : inbox.countStarted(messages)),
      onChange: () => this.#advance(),
    });
    this.#stall = new ConsumerStallWatch(status);
    this.#outage = new InboxOutage(
      status,
      () => inbox.probe(),
      () => this.#advance(),
    );
  }

  get size(): number {
    return this.#weight;
  }

  get isPaused(): boolean {
    return this.#outage.isPaused;
  }

  get isInboxDown(): boolean {
    return this.#outage.hasFailedProbe;
  }

  get isIdle(): boolean {
    return this.#firstTries === 0 && !this.isPaused;
  }

  /** How many messages run or are ready for their first try. The slots count a batch as one. */
  get #firstTries(): number {
    return this.#slots.firstTries - this.#batches.active + this.#batches.members;
  }

  /** How many more messages can be held. A window of several batches could far exceed `maxHeldChars` in one pull. */
  get #room(): number {
    const { maxHeld, batchSize, refill } = this.#window;
    const byCount = maxHeld - this.#weight;
    if (batchSize === 1) return byCount;

    const byChars = this.#meanChars === null ? refill : Math.ceil((maxHeldChars - this.#chars) / this.#meanChars);
    return Math.min(byCount, byChars);
  }

  get #load(): number {
    return Math.max(this.#weight / this.#window.maxHeld, this.#chars / maxHeldChars);
  }

  get #isStopping(): boolean {
    return this.#onIdle !== null;
  }

  /**
   * How many more deliveries to fetch, to fill the window with messages that run or are ready for their first try.
   * Messages that wait for a retry or for their key count only against `maxHeld`.
   */
  freeCapacity(prefetch?: number): number {
    const wanted = Math.min(prefetch ?? Infinity, this.#window.size);
    const missing = wanted - this.#firstTries;
    const refill = prefetch === undefined ? this.#window.refill : wanted / 2;
    const isBusy = missing < refill || !this.#outage.allowsFetch || this.#load >= 1 || this.#isStopping;
    return isBusy ? 0 : Math.min(this.isPaused ? 1 : missing, this.#room);
  }

  checkInbox(): Promise<void> {
    return this.#outage.check();
  }

  /** Ends the pause for a database outage as soon as a callback starts, which may be long before its try ends. */
  inboxReached(): void {
    if (this.isPaused) {
      // The tries that start now must not inherit the callback's transaction.
      runDetached(() => (this.#outage.end(), this.#advance()));
    }
  }

  add(received: Received, handle: DeliveryHandle): void {
    this.#outage.fetched();
    // A replay must not wait in the place of the broker's copy. The receipt lets only one of them take effect.
    const known = received.isReplay ? undefined : this.#byId.get(identityOf(received));
    const isKnown = known !== undefined && isSame(known.received.message, received.message);
    const held = isKnown ? known : this.#hold(received, handle);
    if (isKnown) {
      held.handles = [...held.handles.filter(({ isOpen }) => isOpen), handle];
      this.#weigh(held, held.handles.length);
    }
    this.#meanChars = this.#chars / this.#weight;

    if (mustBeListed(handle)) void this.#listNearLimit(held);
    if (handle.isNearLimit && !this.#isStopping && this.#order.abandon(held)) {
      this.#status.orderAbandoned(received.message.id);
    }
    this.#advance();
  }

  /** Starts no more tries. Resolves when none runs. */
  async stop(): Promise<void> {
    this.#outage.stop();
    this.#batches.stop();
    this.#stall.reset();
    this.#all.forEach(({ timer }) => clearTimeout(timer));
    await new Promise<void>(resolve => {
      this.#onIdle = resolve;
      this.#advance();
    });
    await Promise.all(
      [...this.#all].map(async held => (isOnLastDelivery(held) ? this.#listNearLimit(held) : held.listed)),
    );
  }

  /** The unanswered deliveries, in the order in which their messages first arrived. */
  unanswered(): DeliveryHandle[] {
    return [...this.#all].flatMap(({ handles }) => handles.filter(({ isOpen }) => isOpen));
  }

  /** Requeues an open delivery with all others of its key, in order. Their messages keep their positions. */
  requeueKey(handle: DeliveryHandle): void {
    const all = [...this.#all].filter(({ received }) => !received.isReplay);
    const key = all.find(({ handles }) => handles.includes(handle))?.received.key ?? null;
    const ofKey = all.flatMap(({ received, handles }) => (key !== null && received.key === key ? handles : []));
    for (const each of [...ofKey, handle]) each.answer({ kind: 'requeue', afterMs: 0 });
  }

  /** Drops the newest first, so that no message starts in place of an earlier one of its key. */
  dropRevoked(): void {
    for (const held of [...this.#all].filter(isRevoked).toReversed()) {
      if (held.timer === undefined && !this.#order.isWaiting(held)) continue;

      clearTimeout(held.timer);
      this.#finish(held, { kind: 'requeue', afterMs: 0 });
    }
    this.#advance();
  }

  #hold(received: Received, handle: DeliveryHandle): Held {
    const held: Held = { received, handles: [handle], weight: 0, listed: null, polls: null, timer: undefined };
    this.#all.add(held);
    this.#weigh(held, 1);
    if (!received.isReplay && !this.#byId.has(identityOf(received))) this.#byId.set(identityOf(received), held);
    this.#order.add(held);

    return held;
  }

  #admit(held: Held): void {
    // Redeliveries join batches too: most were only prefetched, and the inbox leaves out those that have failed.
    const { batch } = held.received;
    // A message near its delivery limit can't afford another one's crash, and may overtake an earlier one of its key.
    if (batch === undefined || held.handles.some(mustBeListed)) this.#enqueueAlone(held);
    else this.#batches.add(held, batch);
  }

  #enqueueAlone(held: Held): void {
    // A redelivery may fail slowly again, so it counts as a retry, and retries get only half of the slots.
    this.#slots.enqueue(held, held.handles[0]!.isRedelivery);
  }

  #advance(): void {
    if (this.#onIdle !== null) {
      if (this.#slots.running === 0) this.#onIdle();
      return;
    }
    if (this.#outage.allowsTries) this.#slots.fill();
    this.#stall.setWaiting(this.#slots.hasReady && !this.isPaused);

    // With all slots busy, this is just a backlog. The 10% hysteresis avoids a log entry per message at the limit.
    if (this.#load >= 1 && this.#firstTries < this.#concurrency && !this.isPaused) {
      this.#status.full('consumer', 'too many messages wait for a retry or for their key', this.#weight);
    } else if (this.#load < 0.9) {
      this.#status.full('consumer', null, this.#weight);
    }
    this.onChange();
  }

  async #runBatch(batch: Batch<Held>): Promise<void> {
    this.#batches.close(batch);
    const { members } = batch;
    const first = members[0]!;
    if (members.length === 1 && !first.handles[0]!.isRedelivery) {
      return this.#run(first, false, batch);
    }

    // A member can be redelivered near its limit while it waits here, and must then be listed before its try.
    for (const { listed } of members) if (listed !== null) await listed;
    const received = members.map(held => held.received);
    const results = await (members.length > 1 ? first.received.batch!.attempt(received) : Promise.resolve([]));

    this.#freeSlot(false, batch);
    for (const [index, held] of members.entries()) {
      const result = results[index];
      // Only a single try stores a dead letter.
      if (result === undefined || (result.reply === 'reject' && held.received.keeper)) this.#enqueueAlone(held);
      else this.#follow(held, result);
    }
    this.#advance();
  }

  /** @param batch the batch whose only member this is */
  async #run(held: Held, isRetry: boolean, batch?: Batch<Held>): Promise<void> {
    const { keeper, key } = held.received;
    // If the try crashes the process, the broker may discard the message, so first list it in `jobs.inbox`.
    if (held.listed !== null) await held.listed.then(() => keeper?.storeAtLimit());
    const tried = await held.received.attempt();
    if (tried.outcome === 'failed' && key === null && isOnLastDelivery(held)) await this.#listNearLimit(held);
    const result = keeper === undefined ? tried : await keeper.follow(tried);

    this.#freeSlot(isRetry, batch);
    this.#follow(held, result);
    this.#advance();
  }

  #freeSlot(isRetry: boolean, batch: Batch<Held> | undefined): void {
    if (batch !== undefined) this.#batches.end(batch);
    this.#slots.freeSlot(isRetry);
    this.#stall.reset();
  }

  #follow(held: Held, result: TryResult): void {
    const { id } = held.received.message;
    if (result.outcome === 'behind_suspect') this.#suspects.add(held);
    else this.#removeSuspect(held);

    // Its previous try couldn't reach the inbox either, but that pause has ended, so the message is the likely cause.
    const isOwnError = held.wasUnavailable === true && !this.isPaused;
    held.wasUnavailable = result.outcome === 'unavailable';
    if (result.outcome === 'unavailable' && isOwnError) {
      if (!held.polls?.hasFailed) this.#status.notHandled(id, 'a message could not be tried', result.error);
      void this.#outage.check();
      return this.#retryLater(held, result);
    } else if (result.outcome === 'unavailable') {
      this.#outage.tryFailed(id, result.error);
      return this.#slots.enqueue(held, true);
    }
    // An `invalid` or `aborted` try may not have reached the database, so it doesn't prove that an outage is over.
    if (result.outcome !== 'invalid' && result.outcome !== 'aborted') this.#outage.end();
    else this.#outage.tryInconclusive();

    if (result.reply !== 'requeue') {
      if (result.reply === 'reject') this.#status.rejected(id, result.error);
      return this.#finish(held, { kind: result.reply });
    }
    if (result.outcome === 'failed' && result.isNewFailure) {
      this.#status.notHandled(id, 'the callback failed', result.error);
    } else if (result.outcome === 'lost') {
      this.#status.notHandled(id, 'the lease of a message expired, and its transaction was rolled back');
    } else if (result.outcome === 'refused' && !held.polls?.hasFailed) {
      this.#status.notHandled(id, 'the database refused the receipt of a message', result.error);
    }
    this.#retryLater(held, result);
  }

  #retryLater(held: Held, result: TryResult): void {
    const open = held.handles.find(({ isOpen }) => isOpen);
    held.polls ??= new Backoff(1000, 30_000);
    const { key, partition, isReplay } = held.received;
    if (isRevoked(held)) return this.#finish(held, { kind: 'requeue', afterMs: 0 });
    // Its retry may be hours away, and here it would block the live messages of its key.
    if (isReplay && result.outcome === 'busy') return this.#finish(held, { kind: 'requeue', afterMs: busyReplayMs });

    const mustStay = partition !== undefined || (key !== null && !isReplay);
    const { kind, afterMs } = nextTryFor(result, mustStay, open, held.polls);

    if (kind === 'requeue') {
      this.#finish(held, { kind, afterMs });
    } else if (!this.#isStopping) {
      const [firstSuspect] = this.#suspects;
      const ms = held === firstSuspect ? shortestPollMs : afterMs;
      held.timer = setTimeout(() => this.#wake(held, kind === 'wait_and_requeue'), ms);
      this.#order.postpone(held);
    }
  }

  #removeSuspect(held: Held): void {
    if (!this.#suspects.delete(held)) return;

    const [next] = this.#suspects;
    if (next?.timer !== undefined) {
      clearTimeout(next.timer);
      next.timer = undefined;
      this.#order.resume(next);
    }
  }

  #wake(held: Held, shouldRequeue: boolean): void {
    held.timer = undefined;
    // In an outage the redelivery would count towards the delivery limit without a try.
    if (shouldRequeue && !this.isPaused) {
      this.#finish(held, { kind: 'requeue', afterMs: 0 });
    } else {
      this.#order.resume(held);
    }
    this.#advance();
  }

  #listNearLimit(held: Held): Promise<unknown> {
    const { message, keeper } = held.received;
    if (held.listed === null) this.#status.nearLimit(message.id);
    return (held.listed ??= keeper?.storeAtLimit() ?? this.#inbox.listNearLimit(message));
  }

  #finish(held: Held, answer: Answer): void {
    const identity = identityOf(held.received);
    for (const handle of held.handles) handle.answer(answer);
    held.received.keeper?.close();
    this.#all.delete(held);
    this.#removeSuspect(held);
    this.#weigh(held, 0);
    if (this.#byId.get(identity) === held) this.#byId.delete(identity);
    this.#order.delete(held);
  }

  #weigh(held: Held, weight: number): void {
    const { content } = held.received.message;
    this.#weight += weight - held.weight;
    // The message isn't validated yet, so `content` may not be a string.
    this.#chars += (weight - held.weight) * (typeof content === 'string' ? content.length : 0);
    held.weight = weight;
  }
}

/** A copy in another partition needs a place of its own, or the records behind it would overtake it. */
function identityOf({ partition, message }: Received): string {
  return partition === undefined ? message.id : `${partition}\0${message.id}`;
}

/** Whether its partition now belongs to another consumer, which reads it again. */
function isRevoked({ received, handles }: Held): boolean {
  return received.partition !== undefined && !handles.some(({ isOpen }) => isOpen);
}

function isSame(a: Message, b: Message): boolean {
  return a.name === b.name && a.version === b.version && a.content === b.content;
}

function mustBeListed({ isNearLimit, isLast, isRedelivery }: DeliveryHandle): boolean {
  return isNearLimit || (isLast && isRedelivery);
}

function isOnLastDelivery({ handles }: Held): boolean {
  return handles.some(({ isLast }) => isLast);
}

/**
 * - `requeue`: return the message now, for the broker to redeliver after the delay.
 * - `wait_and_requeue`: hold it for the delay, then return it. The redelivery counts towards the queue's delivery
 *   limit.
 * - `wait`: hold it for the delay, then try it again without a redelivery.
 */
interface NextTry {
  readonly kind: 'requeue' | 'wait_and_requeue' | 'wait';
  readonly afterMs: number;
}

const longestWaitMs = 600_000;
const shortestPollMs = 250;

/**
 * Decides how to retry a message.
 *
 * @param mustStay a requeue would lose its position among the messages of its key, or its broker is a log
 */
function nextTryFor(result: TryResult, mustStay: boolean, open: DeliveryHandle | undefined, polls: Backoff): NextTry {
  // Timers can fire a little early.
  const dueMs = 'retryAt' in result ? Math.max(result.retryAt.getTime() - Date.now(), 0) + 5 : Infinity;
  if (!mustStay && open === undefined) {
    // The delivery has already been returned to the broker.
    return { kind: 'requeue', afterMs: 0 };
  }
  if (result.outcome !== 'failed' && result.outcome !== 'snoozed') {
    // Poll, because another process that is handling the message may finish long before its lease ends.
    return { kind: 'wait', afterMs: Math.max(Math.min(dueMs, polls.next()), shortestPollMs) };
  }

  polls.reset();
  const isFailure = result.outcome === 'failed';
  if (!mustStay && open?.canDelay && (isFailure || !open.isLast)) {
    return { kind: 'requeue', afterMs: dueMs };
  }
  return { kind: !mustStay && isFailure ? 'wait_and_requeue' : 'wait', afterMs: Math.min(dueMs, longestWaitMs) };
}

/**
 * Starts a consumer's tries to handle messages in the order in which they became ready, at most `size` at once. Retries
 * get at most half of the slots, so that slow failures don't starve new messages.
 */
class ConsumerSlots<Item> {
  readonly #size: number;
  readonly #start: (item: Item, isRetry: boolean) => void;
  /** Each ready item with its sequence number, which orders first tries and retries together. */
  readonly #firstTries = new Map<Item, number>();
  readonly #retries = new Map<Item, number>();
  #position = 0;
  #running = 0;
  #runningRetries = 0;

  /** Each call of `start` must be followed by a `freeSlot()`. */
  constructor(size: number, start: (item: Item, isRetry: boolean) => void) {
    this.#size = size;
    this.#start = start;
  }

  get running(): number {
    return this.#running;
  }

  get hasReady(): boolean {
    return this.#firstTries.size + this.#retries.size > 0;
  }

  /** How many first tries run or wait for a slot. */
  get firstTries(): number {
    return this.#firstTries.size + this.#running - this.#runningRetries;
  }

  enqueue(item: Item, isRetry: boolean): void {
    (isRetry ? this.#retries : this.#firstTries).set(item, this.#position++);
  }

  freeSlot(isRetry: boolean): void {
    this.#running--;
    if (isRetry) this.#runningRetries--;
  }

  /** Starts ready items until no slot is free. */
  fill(): void {
    while (this.#running < this.#size) {
      const [first] = this.#firstTries;
      const [retry] = this.#runningRetries < this.#size / 2 ? this.#retries : [];
      const isRetry = retry !== undefined && (first === undefined || retry[1] < first[1]);
      const next = isRetry ? retry : first;
      if (next === undefined) {
        return;
      }

      (isRetry ? this.#retries : this.#firstTries).delete(next[0]);
      this.#running++;
      if (isRetry) this.#runningRetries++;
      this.#start(next[0], isRetry);
    }
  }
}

/**
 * Message callbacks have no timeout and report no progress, so only a long silence distinguishes hung ones from slow
 * ones.
 */
const stalledAfterMs = 300_000;

/** Reports a consumer whose messages wait for a concurrency slot while no callback finishes. */
class ConsumerStallWatch {
  readonly #status: ConsumerStatus;
  #timer: NodeJS.Timeout | null = null;

  constructor(status: ConsumerStatus) {
    this.#status = status;
  }

  setWaiting(isWaiting: boolean): void {
    if (isWaiting) {
      this.#timer ??= setTimeout(() => this.#status.stalled(), stalledAfterMs).unref();
    } else {
      this.reset();
    }
  }

  reset(): void {
    if (this.#timer !== null) {
      clearTimeout(this.#timer);
      this.#timer = null;
      this.#status.moving();
    }
  }
}
