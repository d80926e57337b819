import type { DashboardJobs } from './reach.ts';

/** Caches a query's result for `keptMsOf(result)` ms. All requests get the cached result, including page loads. */
export function keptRead<T>(
  read: (jobs: DashboardJobs) => Promise<T>,
  keptMsOf: (answer: T) => number,
): (jobs: DashboardJobs, now: Date) => Promise<T> {
  const kept = new WeakMap<DashboardJobs, { readonly at: number; readonly answer: T }>();

  return async (jobs, now) => {
    const [last, at] = [kept.get(jobs), now.getTime()];
    if (last !== undefined && at >= last.at && at - last.at < keptMsOf(last.answer)) {
      return last.answer;
    }

    const answer = await read(jobs);
    kept.set(jobs, { at, answer });
    return answer;
  };
}
