import { setTimeout as delay } from 'node:timers/promises';
import { dateOf, microsOfMs, uptime, type Micros } from '../core/basics/clock.ts';
import type { ClaimedMessages, MessageOutcome, OnRowRefused, StoredMessage } from '../core/contracts/messages.ts';
import type { EventStream } from '../core/events/event-stream.ts';
import { isStatementTimeout } from '../core/loops/prune-batches.ts';
import { Backoff, nextTurn, sleep, WakeUp } from '../core/loops/waiting.ts';
import type { RelayHost, ResolvedRelayOptions } from './relay-options.ts';
import type { RelayStatus } from './relay-status.ts';
import { Sender, type Sent } from './sender.ts';

const firstClaimRetryMs = 1000;
const longestClaimRetryMs = 30_000;
const firstSettleRetryMs = 100;
const longestSettleRetryMs = 5000;
/** How long a stop tries to write the last outcomes. */
const finalWriteMs = 2000;
const maxRetriesInStop = 10;
const rowLimitLastsMs = 600_000;

/** The outbox relay's main loop: claims a batch of messages, sends it and writes the outcomes, until it is stopped. */
export class RelayLoop {
  readonly #host: RelayHost;
  readonly #options: ResolvedRelayOptions;
  readonly #status: RelayStatus;
  readonly #sender: Sender;
  readonly #woken = new WakeUp();
  readonly #skipped = new SkippedMessages();
  readonly #onRowRefused: OnRowRefused = (id, error) => this.#status.rowRefused(id, error);
  /** Messages with and without an ordering key take turns, so that neither kind starves the other. */
  #isOrderedNext = false;
  /** Caps the claim size for ten minutes after a statement timeout, because as many rows would time out again. */
  #rowLimit: { readonly rows: number; readonly until: Micros } | null = null;

  constructor(host: RelayHost, options: ResolvedRelayOptions, status: RelayStatus) {
    this.#host = host;
    this.#options = options;
    this.#status = status;
    this.#sender = new Sender(host, options);
  }

  /** Signals that messages may be due. */
  wake(): void {
    this.#woken.notify();
  }

  /** Relays until `stopping` is aborted. Resolves when it holds no more messages. Never rejects. */
  async run(stopping: AbortSignal): Promise<void> {
    const backOff = new Backoff(firstClaimRetryMs, longestClaimRetryMs);

    while (!stopping.aborted) {
      this.#woken.clear();
      try {
        const claimed = await this.#claim();
        this.#status.worked('database');
        backOff.reset();
        await (claimed === null ? this.#waitUntilDue(stopping) : this.#relay(claimed, stopping));
      } catch (error) {
        if (isStatementTimeout(error)) {
          this.#rowLimit = {
            rows: Math.ceil(this.#claimSize() / 4),
            until: uptime.now() + microsOfMs(rowLimitLastsMs),
          };
        }
        this.#status.failed('database', error);
        await sleep(backOff.next() * this.#jitter(), stopping);
      }
    }
  }

  /** Returns null if no message is due. */
  async #claim(): Promise<ClaimedMessages | null> {
    const { ids: except } = this.#skipped;
    const limit = this.#claimSize();

    for (let turns = 0; turns < 2; turns++) {
      const isOrdered = this.#isOrderedNext;
      this.#isOrderedNext = !isOrdered;
      const request = { isOrdered, limit, leaseMs: this.#options.leaseMs, except };
      const claimed = await this.#status.awaitDatabase(this.#host.store.claim(request, this.#onRowRefused));
      if (claimed.messages.length > 0) {
        this.#status.claimed(claimed.messages);
        return claimed;
      }
    }

    if (this.#skipped.retryInMs > 0) {
      return null;
    }
    except.clear();
    return this.#claim();
  }

  #claimSize(): number {
    // Ignore a reduced batch size while messages are skipped (none of their calls succeeded): small batches would take
    // too long to get past the failing messages.
    const size = this.#skipped.ids.size > 0 ? this.#options.batchSize : this.#sender.batchSize;

    return this.#rowLimit !== null && uptime.now() < this.#rowLimit.until ? Math.min(size, this.#rowLimit.rows) : size;
  }

  /**
   * Waits until a message may be due. Polls with `isAnyDue()`, which is one query, whereas claiming takes two: for
   * messages with and without an ordering key.
   */
  async #waitUntilDue(stopping: AbortSignal): Promise<void> {
    if (this.#skipped.ids.size > 0) {
      return this.#woken.wait(Math.min(this.#options.pollIntervalMs, this.#skipped.retryInMs), stopping);
    }

    const isAnyDue = () => this.#status.awaitDatabase(this.#host.store.isAnyDue());
    this.#status.idle();
    do {
      await this.#woken.wait(this.#options.pollIntervalMs, stopping);
    } while (!this.#woken.isPending && !stopping.aborted && !(await isAnyDue()));
  }

  async #relay(claimed: ClaimedMessages, stopping: AbortSignal): Promise<void> {
    const groups = this.#sender.groupsOf(claimed.messages);
    const sizeBefore = this.#sender.batchSize;
    const released: MessageOutcome[] = [];
    let outage: Sent['outage'] = null;
    let hasSucceeded = false;

    while (groups.length > 0) {
      const mayCall: boolean = !stopping.aborted && outage === null && this.#sender.hasTime(claimed);
      const messages = mayCall ? groups.shift()! : groups.splice(0).flat();
      const sent = await this.#sender.send({ ...claimed, messages }, () => mayCall && !stopping.aborted);
      outage ??= sent.outage;
      hasSucceeded ||= sent.hasSucceeded;
      released.push(...sent.released);
      await this.#settle(claimed, sent.outcomes, stopping);
      this.#status.trackPostponed(sent, this.#options.pollIntervalMs + this.#options.timeoutMs);
    }

    if (this.#sender.batchSize < sizeBefore) {
      this.#status.batchReduced(this.#sender.batchSize);
    }
    if (hasSucceeded) {
      this.#skipped.recovered();
    }
    if (outage !== null || !hasSucceeded) {
      this.#skipped.add(released);
    }

    if (outage === null) {
      // SQLite is synchronous: yield to the event loop so that timers can fire.
      await nextTurn();
    } else {
      this.#status.failed('transport', outage.error);
      await sleep(this.#skipped.outage(this.#jitter()), stopping);
    }
  }

  async #settle(claimed: ClaimedMessages, outcomes: readonly MessageOutcome[], stopping: AbortSignal): Promise<void> {
    const settled = await this.#write(claimed, outcomes, stopping);
    const written = outcomes.filter(({ id }) => settled.has(id));
    if (this.#host.clock.now() > claimed.leaseUntil) {
      this.#status.leaseExpired();
    }

    emitOutcomes(this.#host.events, claimed.messages, written, this.#host.clock.now());
    this.#status.settled(claimed.messages, written);
  }

  /**
   * Stores the outcomes. Retries while the database is down, even after the lease on the messages has expired: the
   * claim's fencing token makes a late write harmless, whereas giving up would resend the messages and count a failure
   * for each. A shutdown allows two more seconds.
   */
  async #write(
    { token, leaseUntil }: ClaimedMessages,
    outcomes: readonly MessageOutcome[],
    stopping: AbortSignal,
  ): Promise<ReadonlySet<string>> {
    const { store, clock } = this.#host;
    const backOff = new Backoff(firstSettleRetryMs, longestSettleRetryMs);
    let retriesInStop = 0;
    let isLastTry = false;

    for (;;) {
      try {
        return await this.#status.awaitDatabase(store.settle(token, outcomes, this.#onRowRefused));
      } catch (error) {
        if (isLastTry || retriesInStop === maxRetriesInStop) {
          throw error;
        }
        this.#status.failed('database', error);
      }

      if (stopping.aborted) {
        retriesInStop++;
        await delay(finalWriteMs / maxRetriesInStop);
      } else {
        await sleep(backOff.next(), stopping);
        // If the database accepts other writes, give up on these outcomes so that they don't block the relay forever.
        isLastTry = clock.now() >= leaseUntil && (await this.#isWritable(token));
      }
    }
  }

  #isWritable(token: string): Promise<boolean> {
    return this.#host.store.settle(token, []).then(
      () => true,
      () => false,
    );
  }

  /** A random factor for retry delays, which keeps relays from all retrying at once. */
  #jitter(): number {
    return 0.8 + 0.4 * this.#host.random();
  }
}

/**
 * Emits events for stored outcomes: one per destination for sent messages, and one per message that failed or was
 * stopped (moved to `review`, where it waits for an operator).
 */
function emitOutcomes(
  events: EventStream,
  messages: readonly StoredMessage[],
  outcomes: readonly MessageOutcome[],
  now: Micros,
): void {
  const byId = new Map(messages.map(message => [message.id, message]));
  const sent = new Map<string | null, { count: number; longestWaitMs: number }>();

  for (const outcome of outcomes) {
    const { id, name, version, destination, createdAt, failureCount } = byId.get(outcome.id)!;
    const message = { id, name, version, destination };

    if (outcome.state === 'sent') {
      const waitMs = Math.max(0, Math.floor((now - createdAt) / 1000));
      const { count, longestWaitMs } = sent.get(destination) ?? { count: 0, longestWaitMs: 0 };
      sent.set(destination, { count: count + 1, longestWaitMs: Math.max(longestWaitMs, waitMs) });
    } else if (outcome.state === 'review') {
      events.emit({ event: 'message_stopped', ...message, stopCode: outcome.stopCode, error: outcome.error });
    } else if (outcome.error !== null) {
      const nextSendAt = dateOf(outcome.nextSendAt);
      events.emit({
        event: 'message_failed',
        ...message,
        failures: failureCount + 1,
        nextSendAt,
        error: outcome.error,
      });
    }
  }

  for (const [destination, { count, longestWaitMs }] of sent) {
    events.emit({ event: 'messages_sent', destination, count, longestWaitMs });
  }
}

const firstDelayMs = 1000;
const longestDelayMs = 60_000;
/** The longest pause between claims in an outage while messages are skipped, so that those behind them get a try. */
const longestUntriedDelayMs = 5000;
const maxIds = 10_000;

/**
 * The messages that the outbox relay claimed but couldn't send, because no `transport.publish()` call succeeded. They
 * keep their position in the outbox, so that its reported lag (how long the first due message has waited) stays
 * accurate, and would fill every batch again. The relay therefore claims the messages behind them first.
 */
class SkippedMessages {
  readonly ids = new Set<string>();
  readonly #backOff = new Backoff(firstDelayMs, longestDelayMs);
  #retryAt: Micros = 0;

  /** How long until they are retried, in ms; Infinity if there are none. */
  get retryInMs(): number {
    return this.ids.size === 0 ? Infinity : Math.max(0, Math.ceil((this.#retryAt - uptime.now()) / 1000));
  }

  add(messages: ReadonlyArray<{ readonly id: string }>): void {
    messages.forEach(({ id }) => this.ids.add(id));
    if (this.ids.size > maxIds) {
      this.ids.clear();
    }
  }

  /** @returns how long to wait before the next claim, in ms */
  outage(jitter: number): number {
    const delayMs = this.#backOff.next() * jitter;
    if (this.#retryAt <= uptime.now()) {
      this.#retryAt = uptime.now() + microsOfMs(Math.round(delayMs));
    }

    return this.ids.size === 0 ? delayMs : Math.min(delayMs, longestUntriedDelayMs);
  }

  /** Call when the transport works again. Messages that were skipped because of an outage go first again. */
  recovered(): void {
    if (this.#backOff.hasFailed) {
      this.#backOff.reset();
      this.#retryAt = 0;
      this.ids.clear();
    }
  }
}
