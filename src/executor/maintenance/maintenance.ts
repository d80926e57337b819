import type { ExecutorLoop } from '../../core/events/events.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { LoopHealth } from '../../core/events/loop-health.ts';
import type { Problems } from '../../core/events/problems.ts';
import { WakeUp } from '../../core/loops/wake-up.ts';

/** A periodic task that any executor may run on behalf of all. */
export interface MaintenancePart {
  /** The name used in its failure events. */
  readonly name: ExecutorLoop;
  /** Runs in every nth turn (iteration) of the maintenance loop. */
  readonly every: number;
  /** Resolves with `false` if the task is unfinished and should continue in the next turn. */
  readonly run: () => Promise<unknown>;
}

interface GuardedPart extends MaintenancePart {
  readonly health: LoopHealth;
  isUnfinished?: boolean;
}

/**
 * Runs the maintenance tasks sequentially in a loop. A task that fails doesn't stop the others, and is retried in the
 * next turn.
 */
export class Maintenance {
  readonly #parts: readonly GuardedPart[];
  readonly #intervalMs: number;
  readonly #woken = new WakeUp();
  #pauseMs = 0;

  constructor(
    parts: readonly MaintenancePart[],
    intervalMs: number,
    events: Pick<EventStream, 'emit'>,
    problems?: Pick<Problems, 'report' | 'clear'>,
  ) {
    this.#parts = parts.map(part => ({ ...part, health: new LoopHealth(part.name, events, problems) }));
    this.#intervalMs = intervalMs;
  }

  /** Runs all tasks soon, regardless of their `every`. */
  wake(): void {
    this.#woken.notify();
  }

  /** Shortens the pause after the current turn. To be called by a running task. */
  runAgainWithin(ms: number): void {
    this.#pauseMs = Math.min(this.#pauseMs, ms);
  }

  /** Resolves once `stopping` is aborted and the running task has ended. Never rejects. */
  async run(stopping: AbortSignal): Promise<void> {
    for (let turn = 0; !stopping.aborted; turn++) {
      const isWoken = this.#woken.isPending;
      this.#woken.clear();
      this.#pauseMs = this.#intervalMs;
      const isDue = ({ every, isUnfinished }: GuardedPart) => isWoken || isUnfinished || turn % every === 0;
      for (const part of this.#parts.filter(isDue)) {
        await runGuarded(part);
        if (stopping.aborted) {
          return;
        }
      }

      await this.#woken.wait(this.#pauseMs, stopping);
    }
  }
}

async function runGuarded(part: GuardedPart): Promise<void> {
  try {
    part.isUnfinished = (await part.run()) === false;
    part.health.worked();
  } catch (error) {
    part.isUnfinished = true;
    part.health.failed(error);
  }
}
