import type { JobKey } from '../../../core/basics/job-key.ts';
import type { Micros } from '../../../core/basics/time.ts';
import { nextTurn } from '../../../core/loops/next-turn.ts';
import { setAside } from '../../../core/transitions/executor-transitions.ts';
import type { JobKeyRow } from '../../sql/dialect.ts';
import { unstartableJobs } from '../../sql/claims/poll.ts';
import type { Continuations } from '../continuations.ts';
import type { StoreDeps } from '../store-deps.ts';
import { applyTransitions, isWritten, writtenRows } from '../transitions/apply-transitions.ts';
import { FailureJobs } from '../transitions/failure-jobs.ts';
import type { PolledLane } from './polled-lane.ts';

const maxLoggedJobs = 10;

/**
 * Fails or cancels the jobs at the head of these lanes (queue + name + version + priority) that a manual SQL edit has
 * queued with no attempts left or with a cancel request.
 *
 * @returns whether any job was changed
 */
export async function unblockLanes(
  deps: StoreDeps,
  continuations: Continuations,
  lanes: readonly PolledLane[],
  now: Micros,
): Promise<boolean> {
  const { session, logger } = deps;
  let isChanged = false;

  for (const lane of lanes) {
    const found = (await session.read(unstartableJobs(session.tables, lane, now))) as Array<JobKeyRow & JobKey>;
    const { decisions } = await applyTransitions(deps, found, {
      decide: job => setAside(job, now),
      // In a row that was inserted by SQL, the stored hash may not be that of the scope.
      primaryKeyOf: row => [row.scope_hash, row.id],
      onConflict: 'skip',
      failureJobs: new FailureJobs(deps),
    });
    const changed = decisions.filter(isWritten);
    if (changed.length > 0) {
      const { queue, name, version } = lane;
      const jobs = changed
        .slice(0, maxLoggedJobs)
        .map(({ item: { scope, id }, result }) => ({ scope, id, state: result }));
      logger.warn(
        { event: 'jobs_set_aside', queue, name, version, count: changed.length, jobs },
        'queued jobs had no attempts left or a cancel request, and are now failed or cancelled; use resurrect() instead of SQL to run them again',
      );
      await continuations.afterChange(writtenRows(changed).map(row => ({ ...row, is_parent: true })));
      // SQLite's statements don't yield to the event loop.
      await nextTurn();
      isChanged = true;
    }
  }

  return isChanged;
}
