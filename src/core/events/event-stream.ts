import { InvalidOptionError } from '../basics/errors.ts';
import { logEvent } from './event-log.ts';
import type { JobsEvent, JobsEvents, JobsListener } from './events.ts';
import { FlappingLoops } from './flapping-loops.ts';
import { guardedLogger } from '../basics/guarded-logger.ts';
import type { Logger } from '../basics/logger.ts';
import type { JobState } from '../job/states.ts';

interface Subscription {
  readonly listener: JobsListener;
  hasFailed: boolean;
}

/**
 * Delivers every event to its listeners, and logs those that operators should see. Use it for an executor on a custom
 * store; with `Jobs` and `MemoryJobs`, use their `events`.
 */
export class EventStream implements JobsEvents {
  readonly #logger: Logger;
  readonly #subscriptions = new Set<Subscription>();
  readonly #flapping = new FlappingLoops();

  constructor(logger: Logger) {
    this.#logger = guardedLogger(logger);
  }

  /** Whether there is at least one listener. */
  get isHeard(): boolean {
    return this.#subscriptions.size > 0;
  }

  /**
   * Whether an event about a job in this state would reach a listener or the log, which gets failed and interrupted
   * jobs.
   */
  hears(state: JobState): boolean {
    return this.isHeard || state === 'failed' || state === 'interrupted';
  }

  /** A view of this stream that can only subscribe. */
  get readable(): JobsEvents {
    return Object.freeze({ subscribe: (listener: JobsListener) => this.subscribe(listener) });
  }

  subscribe(listener: JobsListener): () => void {
    if (typeof listener !== 'function') {
      throw new InvalidOptionError('listener', 'be a function', listener);
    }

    const subscription = { listener, hasFailed: false };
    this.#subscriptions.add(subscription);

    return () => void this.#subscriptions.delete(subscription);
  }

  /** Logs the event and calls the listeners. Never throws. */
  emit(event: JobsEvent): void {
    if (this.#flapping.admits(event)) {
      logEvent(this.#logger, event);
    }
    if (this.isHeard) {
      Object.freeze(event);
      [...this.#subscriptions].forEach(subscription => this.#deliver(subscription, event));
    }
  }

  #deliver(subscription: Subscription, event: JobsEvent): void {
    try {
      const answer: unknown = subscription.listener(event);
      if (isThenable(answer)) {
        answer.then(undefined, (error: unknown) => this.#failed(subscription, error));
      }
    } catch (error) {
      this.#failed(subscription, error);
    }
  }

  #failed(subscription: Subscription, error: unknown): void {
    if (!subscription.hasFailed) {
      subscription.hasFailed = true;
      this.#logger.error(
        { event: 'event_listener_failed', error },
        'a listener of `jobs.events` failed; it stays subscribed, and further failures are not logged',
      );
    }
  }
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | null | undefined)?.then === 'function';
}
