import { fireDue, type FiringParts } from './fire-due.ts';
import { FiringPass } from './firing-pass.ts';
import { LoopHealth } from '../../core/events/loop-health.ts';
import type { Problems } from '../../core/events/problems.ts';
import { WakeUp } from '../../core/loops/wake-up.ts';

const longestAfterFailureMs = 5000;
const shortestAfterFailureMs = 1000;
/**
 * A recurring job registered by another process must be found within a minute, after which its occurrence counts as
 * missed.
 */
const longestSleepMs = 59_000;

export interface SchedulerParts extends FiringParts {
  /** The longest sleep, so that changes by other processes are noticed. Capped at a minute. */
  readonly intervalMs: number;
  readonly problems?: Pick<Problems, 'report' | 'clear'>;
}

/** Fires recurring jobs when they are due. Every executor runs one; the store lets only one fire each occurrence. */
export class Scheduler {
  readonly #parts: SchedulerParts;
  readonly #changed = new WakeUp();
  readonly #pass = new FiringPass();
  readonly #health: LoopHealth;

  constructor(parts: SchedulerParts) {
    this.#parts = parts;
    this.#health = new LoopHealth('fire', parts.events, parts.problems);
  }

  /** Signals that recurring jobs may have changed, in this process or another. */
  wake(): void {
    this.#changed.notify();
  }

  /** Resolves once `stopping` is aborted and the current firing has ended. Never rejects. */
  async run(stopping: AbortSignal): Promise<void> {
    while (!stopping.aborted) {
      this.#changed.clear();
      await this.#changed.wait(await this.#fireDue(stopping), stopping);
    }
  }

  /** @returns how long to sleep, in ms */
  async #fireDue(stopping: AbortSignal): Promise<number> {
    const { clock } = this.#parts;
    const intervalMs = Math.min(this.#parts.intervalMs, longestSleepMs);

    try {
      const { nextFireAt, errors } = await fireDue(this.#parts, stopping, this.#pass);
      this.#reportBroken();
      const sleepMs = nextFireAt === null ? intervalMs : Math.ceil((nextFireAt - clock.now()) / 1000) + 1;
      if (errors.length === 0) {
        this.#health.worked();
        return Math.min(Math.max(sleepMs, 0), intervalMs);
      }

      this.#health.failed(errors[0]);
      // Failed jobs stay due. Without a minimum delay, more of them than one query returns (100) would cause a busy
      // loop.
      return Math.min(Math.max(sleepMs, shortestAfterFailureMs), longestAfterFailureMs, intervalMs);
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
