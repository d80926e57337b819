import type { JobStore } from './job-store.ts';
import type { JobQueries } from './queries/job-queries.ts';
import type { RecurringStore } from './recurring-store.ts';

/**
 * The internal contract of the built-in job stores: the public contract, with its optional members required. The admin
 * API (`src/control`) runs only on these stores, so it needs no fallbacks. New store operations are added here, because
 * the public contract is frozen.
 */
export interface Store extends Required<Omit<JobStore, 'offerSlots'>>, Required<JobQueries> {}

/** The internal contract of the built-in recurring job stores, as far as the admin API uses them. */
export type RecurringAdminStore = RecurringStore & Required<Pick<RecurringStore, 'pageOfRecurring'>>;

/** The queries that list jobs. */
export type JobLister = Pick<Store, 'list' | 'search' | 'searchBriefly'>;
