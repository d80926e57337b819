import { fireDue, type FiringParts } from './fire-due.ts';
import { FiringPass } from './firing-pass.ts';
import { LoopHealth } from '../../core/events/loop-health.ts';
import type { Problems } from '../../core/events/problems.ts';
import { WakeUp } from '../../core/loops/wake-up.ts';

const longestAfterFailureMs = 5000;
const shortestAfterFailureMs = 1000;
/** What another process has made due is to be found within the minute after which an occurrence was missed. */
const longestRestMs = 59_000;

export interface SchedulerParts extends FiringParts {
  /** How long it sleeps at most, for what other processes change; no longer than a minute in any case. */
  readonly intervalMs: number;
  readonly problems?: Pick<Problems, 'report' | 'clear'>;
}

/** Fires recurring jobs when they are due. Every executor does; the store lets one of them win each occurrence. */
export class Scheduler {
  readonly #parts: SchedulerParts;
  readonly #changed = new WakeUp();
  readonly #pass = new FiringPass();
  readonly #health: LoopHealth;

  constructor(parts: SchedulerParts) {
    this.#parts = parts;
    this.#health = new LoopHealth('fire', parts.events, parts.problems);
  }

  /** Recurring jobs were changed in this process. */
  wake(): void {
    this.#changed.notify();
  }

  /** Resolves when stopping is aborted and nothing of it is under way. Never rejects. */
  async run(stopping: AbortSignal): Promise<void> {
    while (!stopping.aborted) {
      this.#changed.clear();
      await this.#changed.wait(await this.#fireDue(stopping), stopping);
    }
  }

  /** @returns how long nothing will be due, in ms */
  async #fireDue(stopping: AbortSignal): Promise<number> {
    const { clock } = this.#parts;
    const intervalMs = Math.min(this.#parts.intervalMs, longestRestMs);

    try {
      const { nextFireAt, errors } = await fireDue(this.#parts, stopping, this.#pass);
      this.#reportBroken();
      const restMs = nextFireAt === null ? intervalMs : Math.ceil((nextFireAt - clock.now()) / 1000) + 1;
      if (errors.length === 0) {
        this.#health.worked();
        return Math.min(Math.max(restMs, 0), intervalMs);
      }

      this.#health.failed(errors[0]);
      // What fails is still due, and more of it than is looked at would keep the loop turning.
      return Math.min(Math.max(restMs, shortestAfterFailureMs), longestAfterFailureMs, intervalMs);
    } catch (error) {
      this.#health.failed(error);
      return Math.min(intervalMs, longestAfterFailureMs);
    }
  }

  #reportBroken(): void {
    const { problems } = this.#parts;
    const { broken, hasMore } = this.#pass;
    if (hasMore) {
      return;
    }

    if (broken === 0) {
      problems?.clear('schedule_broken');
    } else {
      const message = `Due recurring jobs that this executor can't read: ${broken}. See \`schedule_broken\` in its log.`;
      problems?.report('schedule_broken', message);
    }
  }
}
