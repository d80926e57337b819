import type { PolledJobs } from '../core/contracts/polled-jobs.ts';
import type { MemoryDatabase } from './tables/memory-database.ts';
import { snapshotOf } from './tables/rows.ts';

export function polledJobsIn(database: MemoryDatabase): PolledJobs {
  const snapshots: PolledJobs['snapshots'] = async keys =>
    keys.flatMap(key => database.jobs.get(key) ?? []).map(snapshotOf);

  return {
    retryForMs: 0,
    versions: snapshots,
    snapshots,
    canShareStatements: async () => true,
    isClosed: () => false,
    beforeClose: () => () => {},
  };
}
