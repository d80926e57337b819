import { InvalidOptionError, SchemaMissingError, type Statistics } from '../../index.ts';
import { cachedQuery } from './cached-query.ts';
import type { DashboardJobs } from '../access/authorized-jobs.ts';

/**
 * The attempt counts and durations of the last three hours, cached for 30 seconds: executors (workers) write theirs
 * once a minute, and with many executors this is the slowest query on a page. Null if there are none, for example
 * before the migration that creates their table, or with a custom store that keeps none.
 */
export const statisticsIn = cachedQuery(read, statistics => (statistics === null ? 0 : 30_000));

async function read({ admin }: DashboardJobs): Promise<Statistics | null> {
  try {
    const statistics = await admin.statistics();
    return statistics.total.started === 0 ? null : statistics;
  } catch (error) {
    if (error instanceof SchemaMissingError || error instanceof InvalidOptionError) {
      return null;
    }
    throw error;
  }
}
