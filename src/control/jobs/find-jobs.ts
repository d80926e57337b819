import { InvalidOptionError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { checkKnown } from '../../core/basics/known-options.ts';
import type { JobDetails, JobFamily, JobSnapshot } from '../../core/job/snapshot.ts';
import { asOption, checkedId, checkedInteger } from '../../core/job/option-checks.ts';
import type { Store } from '../../core/contracts/store.ts';

export interface GetOptions {
  readonly payload?: boolean;
}

const defaultFamily = 200;
const maxFamily = 1000;

export async function getJob(store: Store, key: JobKey, options: GetOptions): Promise<JobSnapshot | JobDetails | null> {
  return wantsPayload(options) ? store.details(key) : store.get(key);
}

/** @throws InvalidOptionError */
export function wantsPayload(options: GetOptions): boolean {
  const { payload = false } = checkKnown(options, ['payload']);
  if (typeof payload !== 'boolean') {
    throw new InvalidOptionError('payload', 'be true or false', payload);
  }

  return payload;
}

export async function findJobs(store: Store, id: string): Promise<JobSnapshot[]> {
  return store.find(asOption('id', id, checkedId));
}

export async function familyOf(store: Store, key: JobKey, options: { readonly limit?: number }): Promise<JobFamily> {
  const { limit = defaultFamily } = checkKnown(options, ['limit']);
  checkedInteger('limit', limit, 1, maxFamily);

  return store.family(key, limit);
}
