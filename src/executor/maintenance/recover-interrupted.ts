import type { Attempt } from '../../core/contracts/attempt.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { isRecovered } from '../../core/stores/attempt-status.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { retryUntilAborted, sleep } from '../../core/loops/waiting.ts';
import { recover } from './recover.ts';

const lockedDelayMs = 100;

interface Parts {
  readonly store: Pick<JobStore, 'recover'>;
  readonly events: EventStream;
  readonly logger: Logger;
}

/**
 * Ends the attempts that a shutdown interrupted, and applies each job's `onInterrupt` policy. Jobs locked by an open
 * transaction are retried until `budget` is aborted. Failures are logged.
 *
 * @returns how many were recovered
 */
export async function recoverInterrupted(
  parts: Parts,
  executorId: string,
  interrupted: readonly Attempt[],
  budget: AbortSignal,
): Promise<number> {
  try {
    return await recoverAll(parts, interrupted, budget);
  } catch (error) {
    parts.logger.error(
      { event: 'recover_failed', executorId, attempts: interrupted.length, error },
      'could not recover interrupted jobs; they will be recovered when an executor next starts',
    );
    return 0;
  }
}

async function recoverAll({ store, events }: Parts, interrupted: readonly Attempt[], budget: AbortSignal) {
  let recovered = 0;

  for (let attempts = interrupted; attempts.length > 0;) {
    const answers = await retryUntilAborted(() => recover(store, attempts, 'shutdown', events), budget);
    recovered += answers.filter(isRecovered).length;
    attempts = attempts.filter((_, index) => answers[index] === 'locked');

    if (attempts.length > 0 && budget.aborted) {
      throw new Error(`${attempts.length} of the interrupted jobs are locked by an open transaction`);
    }
    if (attempts.length > 0) {
      await sleep(lockedDelayMs, budget);
    }
  }

  return recovered;
}
