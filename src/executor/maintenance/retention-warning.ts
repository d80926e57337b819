import { dateOf, type Clock } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { EventStream } from '../../core/events/event-stream.ts';
import { LoopHealth } from '../../core/events/problems.ts';
import { describeConflict, retentionConflicts } from '../../core/monitoring/retention-conflicts.ts';

interface Parts {
  readonly store: Pick<Store, 'executors'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: EventStream;
}

/**
 * Call it once the executor has registered. Of two executors that run side by side, the later one then sees the other,
 * so the check needn't be repeated. Never rejects.
 */
export async function warnIfRetentionsDiffer({ store, clock, logger, events }: Parts): Promise<void> {
  try {
    const executors = await store.executors({ onlyActive: true, skipsRunning: true });
    const conflicts = retentionConflicts(executors, dateOf(clock.now()));
    if (conflicts.length > 0) {
      logger.warn(
        { event: 'retention_differs', conflicts },
        `${conflicts.map(describeConflict).join('; ')}. Every executor prunes all queues, so the shortest applies. ` +
          'Give all executors the same `retention`. This is expected during a deployment that changes it',
      );
    }
  } catch (error) {
    new LoopHealth('retention', events).failed(error);
  }
}
