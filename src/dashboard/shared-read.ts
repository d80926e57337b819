import type { Context } from './pages/page.ts';
import type { DashboardJobs } from './reach.ts';

interface Kept<T> {
  readonly at: number;
  readonly answer: Promise<T>;
  /** When the query finished, as `performance.now()`; Infinity while it is in flight. */
  endedAt: number;
}

const keptMs = 4000;

/**
 * Shares a query among all users who may see all scopes. A page load only reuses a query that finished after its
 * request arrived. Auto-refreshes share a result for four seconds, so ten open pages cost as much as one.
 */
export function sharedRead<T>(
  read: (jobs: DashboardJobs, context: Context) => Promise<T>,
): (context: Context) => Promise<T> {
  const kept = new WeakMap<DashboardJobs, Kept<T>>();

  return context => {
    const { reach, now } = context;
    const jobs = reach.everywhere();
    const last = kept.get(jobs);
    if (last !== undefined && isFreshFor(context, last)) {
      return last.answer;
    }

    const next = { at: now.getTime(), answer: read(jobs, context), endedAt: Infinity };
    kept.set(jobs, next);
    next.answer.then(
      () => (next.endedAt = performance.now()),
      () => kept.delete(jobs),
    );
    return next.answer;
  };
}

/**
 * Only auto-refresh sends `since`. `told` means that the user just made a change, which a query in flight may have
 * missed.
 */
function isFreshFor({ query, now, askedAt }: Context, { at, endedAt }: Kept<unknown>): boolean {
  return now.getTime() - at < keptMs && (query.has('since') || (askedAt < endedAt && !query.has('told')));
}
