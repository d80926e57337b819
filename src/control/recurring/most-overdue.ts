import type { ExecutorSnapshot } from '../../core/contracts/job-queries.ts';
import type { RecurringJob, RecurringStore } from '../../core/contracts/recurring-store.ts';
import { isDeclared } from '../../core/recurring/recurring-options.ts';

/**
 * Returns the due recurring job that has waited longest. Ignores declared schedules that none of the active executors
 * declares: the schedule of a removed decorator stays due until it is pruned, and isn't a problem.
 */
export async function mostOverdue(
  store: Pick<RecurringStore, 'dueRecurring'>,
  executors: readonly ExecutorSnapshot[],
): Promise<RecurringJob | undefined> {
  const declaredIds = new Set(executors.flatMap(({ schedules = [] }) => schedules));

  for (let limit = 1; ; limit *= 100) {
    const { due } = await store.dueRecurring(limit);
    const first = due.find(job => !isDeclared(job) || declaredIds.has(job.id));
    if (first !== undefined || due.length < limit) {
      return first;
    }
  }
}
