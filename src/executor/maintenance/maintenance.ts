import { msBetween, uptime } from '../../core/basics/clock.ts';
import type { ExecutorLoop } from '../../core/events/events.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { LoopHealth, type Problems } from '../../core/events/problems.ts';
import { WakeUp } from '../../core/loops/waiting.ts';

/** After this time, a task that works in batches yields to the other tasks. */
const maxRunMs = 15_000;
/** The pause between the runs of a task with a backlog, in which the database serves other work. */
const backlogPauseMs = 500;

/** How a task's run ended. A `postponed` task runs again in the next turn, and one with a `backlog` before that. */
export type TaskProgress = 'done' | 'postponed' | 'backlog';

/** A periodic task that any executor may run on behalf of all. */
export interface MaintenancePart {
  /** The name used in its failure events. */
  readonly name: ExecutorLoop;
  /** Runs in every nth turn (iteration) of the maintenance loop. */
  readonly every: number;
  /** @param mayContinue whether a task that works in batches may start another one */
  readonly run: (mayContinue: () => boolean) => Promise<TaskProgress | void>;
}

interface GuardedPart extends MaintenancePart {
  readonly health: LoopHealth;
  progress: TaskProgress;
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
    this.#parts = parts.map(part => ({
      ...part,
      progress: 'done',
      health: new LoopHealth(part.name, events, problems),
    }));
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
      const isDue = ({ every, progress }: GuardedPart) => isWoken || progress !== 'done' || turn % every === 0;
      for (const part of this.#parts.filter(isDue)) {
        await runGuarded(part, () => !stopping.aborted);
        if (stopping.aborted) {
          return;
        }
      }

      await this.#pause(stopping);
    }
  }

  /** Runs the chosen tasks once. Each may start its first batch even after `stopping` is aborted. Never rejects. */
  async runOnce(isChosen: (name: ExecutorLoop) => boolean, stopping: AbortSignal): Promise<void> {
    for (const part of this.#parts.filter(({ name }) => isChosen(name))) {
      let batches = 0;
      await runGuarded(part, () => batches++ === 0 || !stopping.aborted);
    }
  }

  /** Waits for the next turn. Tasks with a backlog use that time, but yield when the turn is due. */
  async #pause(stopping: AbortSignal): Promise<void> {
    const [began, pauseMs] = [uptime.now(), this.#pauseMs];
    const leftMs = () => pauseMs - msBetween(began, uptime.now());
    const isPausing = () => leftMs() > 0 && !this.#woken.isPending && !stopping.aborted;

    while (this.#parts.some(hasBacklog) && isPausing()) {
      await this.#woken.wait(Math.min(backlogPauseMs, leftMs()), stopping);
      for (const part of this.#parts.filter(hasBacklog)) {
        if (isPausing()) {
          await runGuarded(part, isPausing);
        }
      }
    }

    await this.#woken.wait(Math.max(0, leftMs()), stopping);
  }
}

function hasBacklog({ progress }: GuardedPart): boolean {
  return progress === 'backlog';
}

async function runGuarded(part: GuardedPart, mayContinue: () => boolean): Promise<void> {
  const began = uptime.now();

  try {
    part.progress = (await part.run(() => mayContinue() && msBetween(began, uptime.now()) < maxRunMs)) ?? 'done';
    part.health.worked();
  } catch (error) {
    part.progress = 'postponed';
    part.health.failed(error);
  }
}
