import type { Store } from '../../core/contracts/store.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { LoopHealth, Problems, type DatabaseWatch, type MessagingProblems } from '../../core/events/problems.ts';
import { WakeUp } from '../../core/loops/waiting.ts';

interface ProblemPublisherParts {
  readonly store: Pick<Store, 'updateExecutor'>;
  readonly executorId: () => string;
  /** The metadata that the executor registered with. */
  readonly metadata: Readonly<Record<string, unknown>>;
  readonly retryMs: number;
  readonly events: Pick<EventStream, 'emit'>;
  /** The health problems of message consumers and outbox relays, which have no database row of their own. */
  readonly messagingProblems?: MessagingProblems;
  readonly databaseWatch?: DatabaseWatch | undefined;
}

/**
 * Writes an executor's health problems to its row in the executor table. It has its own loop, so that a slow write
 * never delays a lease renewal.
 */
export class ProblemPublisher {
  readonly problems = new Problems(() => this.#changed.notify());
  readonly #parts: ProblemPublisherParts;
  readonly #changed = new WakeUp();
  readonly #health: LoopHealth;
  /** The problems of the rest of the process. */
  #others: MessagingProblems['current'] = [];
  #hasPublished = false;

  constructor(parts: ProblemPublisherParts) {
    this.#parts = parts;
    this.#health = new LoopHealth('problems', parts.events);
  }

  /** Writes the problems again. Call it when the executor has registered anew, or a failover may have lost a write. */
  republish(): void {
    if (this.#hasPublished) {
      this.#changed.notify();
    }
  }

  /** Publishes until the signal is aborted. Never rejects. */
  async run(stopping: AbortSignal): Promise<void> {
    const subscriptions = this.#sources.map(source => source.subscribe(() => this.#readOthers()));
    this.#readOthers();

    while (!stopping.aborted) {
      await this.#changed.wait(this.#health.isFailing ? this.#parts.retryMs : null, stopping);
      this.#changed.clear();
      if (!stopping.aborted) {
        await this.#publish();
      }
    }
    subscriptions.forEach(unsubscribe => unsubscribe());
  }

  get #sources(): Array<Pick<MessagingProblems, 'current' | 'subscribe'>> {
    return [this.#parts.databaseWatch, this.#parts.messagingProblems].filter(source => source !== undefined);
  }

  #readOthers(): void {
    const current = this.#sources.flatMap(source => source.current);
    if (JSON.stringify(current) !== JSON.stringify(this.#others)) {
      this.#others = current;
      this.#changed.notify();
    }
  }

  async #publish(): Promise<void> {
    const { store, executorId, metadata } = this.#parts;
    const problems = [...this.problems.current, ...this.#others];
    this.#hasPublished = true;

    try {
      await store.updateExecutor(executorId(), { ...metadata, problems });
      this.#health.worked();
    } catch (error) {
      this.#health.failed(error);
    }
  }
}
