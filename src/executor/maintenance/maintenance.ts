import type { ExecutorLoop } from '../../core/events/events.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { LoopHealth } from '../../core/events/loop-health.ts';
import type { Problems } from '../../core/events/problems.ts';
import { WakeUp } from '../../core/loops/wake-up.ts';

/** A task that any executor may do for all of them, from time to time. */
export interface MaintenancePart {
  /** Named in the events about its failures. */
  readonly name: ExecutorLoop;
  /** 1: in every turn; 2: in every second one. */
  readonly every: number;
  /** Resolves with `false` if it hasn't finished, and is to go on in the next turn. */
  readonly run: () => Promise<unknown>;
}

interface GuardedPart extends MaintenancePart {
  readonly health: LoopHealth;
  isUnfinished?: boolean;
}

/**
 * Runs its parts one after the other, again and again. A part that fails doesn't stop the others, and runs in the next
 * turn.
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

  /** Runs all parts soon, even those whose turn it isn't. */
  wake(): void {
    this.#woken.notify();
  }

  /** For a part that is running: shortens the pause after this turn. */
  runAgainWithin(ms: number): void {
    this.#pauseMs = Math.min(this.#pauseMs, ms);
  }

  /** Resolves once stopping is aborted and the part that runs then has ended. Never rejects. */
  async run(stopping: AbortSignal): Promise<void> {
    for (let turn = 0; !stopping.aborted; turn++) {
      const isWoken = this.#woken.isPending;
      this.#woken.clear();
      this.#pauseMs = this.#intervalMs;
      const isItsTurn = ({ every, isUnfinished }: GuardedPart) => isWoken || isUnfinished || turn % every === 0;
      for (const part of this.#parts.filter(isItsTurn)) {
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
