import type { ExecutorStore } from '../../core/contracts/executor-contract.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { LoopHealth, Problems, type MessagingProblems } from '../../core/events/problems.ts';
import { WakeUp } from '../../core/loops/waiting.ts';

interface ProblemPublisherParts {
  readonly store: Pick<ExecutorStore, 'updateExecutor'>;
  readonly executorId: () => string;
  /** The metadata that the executor registered with. */
  readonly metadata: Readonly<Record<string, unknown>>;
  readonly retryMs: number;
  readonly events: Pick<EventStream, 'emit'>;
  /** The health problems of message consumers and outbox relays, which have no database row of their own. */
  readonly messagingProblems?: MessagingProblems;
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
  #messaging: MessagingProblems['current'] = [];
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
    const unsubscribe = this.#parts.messagingProblems?.subscribe(() => this.#readMessaging());
    this.#readMessaging();

    while (!stopping.aborted) {
      await this.#changed.wait(this.#health.isFailing ? this.#parts.retryMs : null, stopping);
      this.#changed.clear();
      if (!stopping.aborted) {
        await this.#publish();
      }
    }
    unsubscribe?.();
  }

  #readMessaging(): void {
    const current = this.#parts.messagingProblems?.current ?? [];
    if (JSON.stringify(current) !== JSON.stringify(this.#messaging)) {
      this.#messaging = current;
      this.#changed.notify();
    }
  }

  async #publish(): Promise<void> {
    const { store, executorId, metadata } = this.#parts;
    const problems = [...this.problems.current, ...this.#messaging];
    this.#hasPublished = true;

    try {
      await store.updateExecutor(executorId(), { ...metadata, problems });
      this.#health.worked();
    } catch (error) {
      this.#health.failed(error);
    }
  }
}
