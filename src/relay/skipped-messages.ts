import { microsOfMs, uptime, type Micros } from '../core/basics/clock.ts';
import { Backoff } from '../core/loops/waiting.ts';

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
export class SkippedMessages {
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
