import type { Micros } from '../../core/basics/clock.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import type { CrashAnswer } from '../../core/contracts/store.ts';
import { emitRecovered } from './recover.ts';

const pageSize = 500;

/**
 * Declares executors with an expired lease dead, and recovers the jobs that dead or stopped executors left running.
 *
 * @param watch receives the next lease expiry, if that is no later than its `horizon`, and learns of lost merges
 * @returns how many attempts were recovered
 */
export async function recoverLapsed(
  store: Pick<JobStore, 'recoverLapsed'>,
  events: EventStream,
  watch?: { readonly horizon: Micros; readonly onNextLapse: (at: Micros) => void; readonly onLostMerge?: () => void },
): Promise<number> {
  let total = 0;

  for (;;) {
    const answer: CrashAnswer = await store.recoverLapsed(pageSize, watch?.horizon);
    const { lapsed, recovered, nextLapseAt, hasUnmergedKeys } = answer;
    if (hasUnmergedKeys) {
      watch?.onLostMerge?.();
    }
    if (nextLapseAt !== undefined) {
      watch?.onNextLapse(nextLapseAt);
    }
    if (lapsed.length > 0) {
      events.emit({ event: 'executors_lapsed', lapsed });
    }
    recovered.forEach(one => emitRecovered(events, one, 'lease_lapsed'));

    total += recovered.length;
    if (recovered.length < pageSize) {
      return total;
    }
  }
}
