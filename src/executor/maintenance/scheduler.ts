import type { DeclaredSchedules } from './declared-schedules.ts';
import { fireDue, type Fired, type FiringParts } from './fire-due.ts';
import { FiringPass } from './firing-pass.ts';
import type { RecurringJob } from '../../core/contracts/recurring-store.ts';
import { LoopHealth, type Problems } from '../../core/events/problems.ts';
import { WakeUp } from '../../core/loops/waiting.ts';

const longestAfterFailureMs = 5000;
const shortestAfterFailureMs = 1000;
/** How soon a locked recurring job is tried again. A rollback releases the lock without a notification. */
const lockedRetryMs = 1000;
/**
 * A recurring job registered by another process must be found within a minute, after which its occurrence counts as
 * missed.
 */
const longestSleepMs = 59_000;

export interface SchedulerParts extends FiringParts {
  /** The longest sleep, so that changes by other processes are noticed. Capped at a minute. */
  readonly intervalMs: number;
  /** The schedules that this executor's handlers declare. @default none */
  readonly declared?: Pick<DeclaredSchedules, 'ids' | 'write'>;
  readonly problems?: Pick<Problems, 'report' | 'clear'>;
}

/** Fires recurring jobs when they are due. Every executor runs one; the store lets only one fire each occurrence. */
export class Scheduler {
  readonly #parts: SchedulerParts;
  readonly #changed = new WakeUp();
  readonly #pass: FiringPass;
  readonly #health: LoopHealth;
  #mustDeclare = true;

  constructor(parts: SchedulerParts) {
    this.#parts = parts;
    this.#pass = new FiringPass(parts.declared?.ids);
    this.#health = new LoopHealth('fire', parts.events, parts.problems);
  }

  /** The declared schedules that were due in the last pass, and that this executor doesn't declare. */
  get undeclared(): readonly RecurringJob[] {
    return this.#pass.undeclared;
  }

  /** Signals that recurring jobs may have changed, in this process or another. */
  wake(): void {
    this.#changed.notify();
  }

  /** Has the loop write the declared schedules again, because the executor that wrote them last may have stopped. */
  redeclare(): void {
    if (this.#parts.declared?.ids.length) {
      this.#mustDeclare = true;
      this.wake();
    }
  }

  /** Resolves once `stopping` is aborted and the current firing has ended. Never rejects. */
  async run(stopping: AbortSignal): Promise<void> {
    while (!stopping.aborted) {
      this.#changed.clear();
      await this.#changed.wait(this.#sleepMs(await this.#fireBatch(stopping)), stopping);
    }
  }

  /**
   * Instead of `run`: writes the declared schedules and fires all due recurring jobs, once. Never rejects.
   * @returns the errors, which were also reported
   */
  async fireOnce(stopping?: AbortSignal): Promise<unknown[]> {
    const errors: unknown[] = [];
    do {
      errors.push(...(await this.#fireBatch(stopping)).errors);
    } while (this.#pass.hasMore && !stopping?.aborted);

    return errors;
  }

  /** Declares first, so that a schedule that was due during a deployment creates a job of the new version. */
  async #fireBatch(stopping: AbortSignal | undefined): Promise<Fired> {
    const errors = await this.#declare();
    let nextFireAt = null;

    try {
      const fired = await fireDue(this.#parts, stopping, this.#pass);
      this.#reportBroken();
      errors.push(...fired.errors);
      nextFireAt = fired.nextFireAt;
    } catch (error) {
      errors.push(error);
    }

    if (errors.length === 0) {
      this.#health.worked();
    } else {
      this.#health.failed(errors[0]);
    }
    return { nextFireAt, errors };
  }

  /** @returns the errors, which must not keep other schedules from firing */
  async #declare(): Promise<unknown[]> {
    if (!this.#mustDeclare) {
      return [];
    }

    this.#mustDeclare = false;
    const errors = (await this.#parts.declared?.write()) ?? [];
    this.#mustDeclare ||= errors.length > 0;

    return errors;
  }

  #sleepMs({ nextFireAt, errors }: Fired): number {
    const { clock, intervalMs } = this.#parts;
    const longestMs = Math.min(intervalMs, this.#pass.hasLost ? lockedRetryMs : longestSleepMs);
    const untilNextMs = nextFireAt === null ? longestMs : Math.ceil((nextFireAt - clock.now()) / 1000) + 1;

    // Failed jobs stay due. Without a minimum delay, more of them than one query returns (100) would cause a busy loop.
    return errors.length === 0
      ? Math.min(Math.max(untilNextMs, 0), longestMs)
      : Math.min(Math.max(untilNextMs, shortestAfterFailureMs), longestAfterFailureMs, longestMs);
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
