import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import type { JobQueries } from '../../core/contracts/queries/job-queries.ts';
import type { JobDetails, JobFamily } from '../../core/job/job-details.ts';
import { asOption, checkedInteger } from '../../core/job/option-checks.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { checkedId } from '../../core/job/submission-checks.ts';
import type { JobStore } from '../../core/contracts/job-store.ts';
import { supported } from '../supported.ts';

export interface GetOptions {
  readonly payload?: boolean;
}

const defaultFamily = 200;
const maxFamily = 1000;

export async function getJob(
  store: JobStore & JobQueries,
  key: JobKey,
  options: GetOptions,
): Promise<JobSnapshot | JobDetails | null> {
  const { payload = false } = checkKnown(options, ['payload']);
  if (typeof payload !== 'boolean') {
    throw new InvalidOptionError('payload', 'be true or false', payload);
  }

  return payload ? supported(store.details?.(key), 'payload') : store.get(key);
}

export async function findJobs(store: JobQueries, id: string): Promise<JobSnapshot[]> {
  return supported(store.find?.(asOption('id', id, checkedId)), 'id');
}

export async function familyOf(
  store: JobQueries,
  key: JobKey,
  options: { readonly limit?: number },
): Promise<JobFamily> {
  const { limit = defaultFamily } = checkKnown(options, ['limit']);
  checkedInteger('limit', limit, 1, maxFamily);

  return supported(store.family?.(key, limit), 'id');
}
