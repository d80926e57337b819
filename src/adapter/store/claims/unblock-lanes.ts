import type { Micros } from '../../../core/basics/time.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import type { MovedRow } from '../../sql/dialect.ts';
import { setAsideJobs } from '../../sql/shared/set-aside-jobs.ts';
import type { Continuations } from '../continuations.ts';
import type { MovingParts } from '../store-parts.ts';
import type { SeenLane } from './seen-lane.ts';

const maxLoggedJobs = 10;

/**
 * Fails or cancels the jobs at the head of these lanes that a manual SQL edit has queued with no attempts left or with
 * a cancel request.
 *
 * @returns whether any job was changed
 */
export async function unblockLanes(
  { session, dialect, logger }: MovingParts,
  continuations: Continuations,
  lanes: readonly SeenLane[],
  now: Micros,
): Promise<boolean> {
  let isChanged = false;

  for (const lane of lanes) {
    const rows = (await session.write(setAsideJobs(session.tables, dialect, lane, now))) as MovedRow[];
    if (rows.length > 0) {
      const { queue, name, version } = lane;
      const jobs = rows.slice(0, maxLoggedJobs).map(({ scope, id, state }) => ({ scope, id, state }));
      logger.warn(
        { event: 'jobs_set_aside', queue, name, version, count: rows.length, jobs },
        'queued jobs had no attempts left or a cancel request, and are now failed or cancelled; use resurrect() instead of SQL to run them again',
      );
      await continuations.afterEnding(rows);
      // SQLite's statements don't yield to the event loop.
      await nextTurn();
      isChanged = true;
    }
  }

  return isChanged;
}
