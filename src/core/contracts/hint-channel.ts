import type { DueLanes } from './due-lane.ts';
import { consoleLogger, type Logger } from '../basics/logger.ts';
import type { StoreHint } from './store-hint.ts';

/** `message`: outgoing messages were committed, or can be sent again. */
export type Hint = StoreHint | { readonly kind: 'message' };

/** The way to other processes and back. */
export interface RemoteHints {
  send(hint: Hint): void;
  listen(): void;
  stop(): Promise<void>;
}

export function dueHint(lanes: DueLanes): StoreHint {
  return lanes === 'anywhere' ? { kind: 'due' } : { kind: 'due', lanes };
}

/** What a store needs of it. */
export type Hints = Pick<HintChannel, 'reach' | 'subscribe' | 'send'>;

export type HintListener = (hint: Hint) => void;

/** Has an executor hear only what is meant for it. */
export function ofJobs(listener: (hint: StoreHint) => void): HintListener {
  return hint => hint.kind !== 'message' && listener(hint);
}

/** Passes hints from whoever commits to the executors of this process and, if it can, to those of other processes. */
export class HintChannel {
  readonly #own = new Set<HintListener>();
  readonly #local: Set<HintListener>;
  readonly #logger: Logger;
  #remote: RemoteHints | null = null;

  /** @param local shared by all channels of this process that should hear each other */
  constructor(logger: Logger = consoleLogger, local: Set<HintListener> = new Set()) {
    this.#logger = logger;
    this.#local = local;
  }

  /** Whom it reaches. */
  get reach(): 'local' | 'everywhere' {
    return this.#remote === null ? 'local' : 'everywhere';
  }

  connect(remote: RemoteHints): void {
    this.#remote = remote;
  }

  /** Listens to other processes from the first subscriber to the last. */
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

  /** Listens only to what this process commits, so it opens no connection. @returns a function that ends this */
  hear(listener: HintListener): () => void {
    this.#local.add(listener);
    return () => void this.#local.delete(listener);
  }

  /** Never throws: it is called where the host's transaction has just committed, and can't fail any more. */
  send(hint: Hint): void {
    this.#tell(this.#local, hint);
    this.#remote?.send(hint);
  }

  /** Passes on what another process said, only to this channel's own listeners: every other channel hears it, too. */
  deliver(hint: Hint): void {
    this.#tell(this.#own, hint);
  }

  #tell(listeners: ReadonlySet<HintListener>, hint: Hint): void {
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
