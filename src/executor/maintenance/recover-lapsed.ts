import type { Micros } from '../../core/basics/time.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import { tellRecovered } from './recover.ts';

const pageSize = 500;

/**
 * Declares executors dead whose leases are over, and recovers what they, or stopped ones, left running.
 *
 * @param watch is told when the next lease ends, if that is no later than its horizon
 * @returns how many attempts were recovered
 */
export async function recoverLapsed(
  store: Pick<JobStore, 'recoverLapsed'>,
  events: EventStream,
  watch?: { readonly horizon: Micros; readonly onNextLapse: (at: Micros) => void },
): Promise<number> {
  let total = 0;

  for (;;) {
    const { lapsed, recovered, nextLapseAt } = await store.recoverLapsed(pageSize, watch?.horizon);
    if (nextLapseAt !== undefined) {
      watch?.onNextLapse(nextLapseAt);
    }
    if (lapsed.length > 0) {
      events.emit({ event: 'executors_lapsed', lapsed });
    }
    recovered.forEach(one => tellRecovered(events, one, 'lease_lapsed'));

    total += recovered.length;
    if (recovered.length < pageSize) {
      return total;
    }
  }
}
