import type { Micros } from '../basics/clock.ts';
import type { DueLanes, DueLaterHint, Hint, HintListener, NotifiedLane, StoreHint } from '../contracts/claims.ts';
import { consoleLogger, type Logger } from '../basics/logger.ts';

/** Sends wake-up notifications to other processes, and listens for theirs (PostgreSQL's LISTEN/NOTIFY). */
interface RemoteNotifier {
  send(hint: Hint): void;
  listen(): void;
  stop(): Promise<void>;
}

export function dueHint(lanes: DueLanes): StoreHint {
  return lanes === 'anywhere' ? { kind: 'due' } : { kind: 'due', lanes };
}

/** The notification for a store's subscribers, to whom `lanes` promises jobs that are due `now`. */
export function subscriberHint(hint: StoreHint, now: Micros): StoreHint | DueLaterHint {
  const lanes: readonly NotifiedLane[] = (hint.kind === 'due' && hint.lanes) || [];
  return lanes.some(({ until = now }) => until > now) ? { kind: 'due', laterLanes: lanes } : hint;
}

/** The part of `NotificationChannel` that a store uses. */
export type Hints = Pick<NotificationChannel, 'reach' | 'subscribe' | 'send'>;

/** Wraps an executor's listener so that it doesn't receive notifications about outgoing messages. */
export function jobNotificationsOnly(listener: (hint: StoreHint) => void): HintListener {
  return hint => hint.kind !== 'message' && listener(hint);
}

/**
 * Delivers wake-up notifications, such as "jobs are due", after a commit to the executors of this process and, if
 * possible, of other processes.
 */
export class NotificationChannel {
  readonly #own = new Set<HintListener>();
  readonly #local: Set<HintListener>;
  readonly #logger: Logger;
  #remote: RemoteNotifier | null = null;

  /** @param local the listeners shared by all channels of this process that should notify each other */
  constructor(logger: Logger = consoleLogger, local: Set<HintListener> = new Set()) {
    this.#logger = logger;
    this.#local = local;
  }

  /** Whether notifications reach only this process, or all processes. */
  get reach(): 'local' | 'everywhere' {
    return this.#remote === null ? 'local' : 'everywhere';
  }

  connect(remote: RemoteNotifier): void {
    this.#remote = remote;
  }

  /** Adds a listener. The channel listens to other processes for as long as it has a subscriber. */
  subscribe(listener: HintListener): () => Promise<void> {
    this.#own.add(listener);
    this.#local.add(listener);
    this.#remote?.listen();

    return async () => {
      this.#own.delete(listener);
      this.#local.delete(listener);
      if (this.#own.size === 0) {
        await this.#remote?.stop();
      }
    };
  }

  /** Listens only to this process's commits, so it opens no connection. @returns a function that unsubscribes */
  hear(listener: HintListener): () => void {
    this.#local.add(listener);
    return () => void this.#local.delete(listener);
  }

  /** Never throws: it is called after the application's transaction has committed, which must not appear to fail. */
  send(hint: Hint): void {
    this.#notify(this.#local, hint);
    this.#remote?.send(hint);
  }

  /** Delivers another process's notification to this channel's subscribers only: other channels get their own copy. */
  deliver(hint: Hint): void {
    this.#notify(this.#own, hint);
  }

  #notify(listeners: ReadonlySet<HintListener>, hint: Hint): void {
    for (const listener of listeners) {
      try {
        listener(hint);
      } catch (error) {
        this.#logger.error(
          { event: 'hint_listener_failed', error },
          'a store listener threw; the other listeners were still called',
        );
      }
    }
  }
}
