import type { JobKey } from '../../core/basics/job-key.ts';
import type { Conditional } from '../../core/contracts/bulk-changes.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { hashedKey } from '../sql/job-row.ts';
import { conditionOf, jobMeeting } from '../sql/shared/only-if.ts';
import type { StoreParts } from './store-parts.ts';

export type GetMatching = (key: JobKey, how: Conditional) => Promise<JobSnapshot | null>;

/** Wraps `get` so that a job that doesn't match `onlyIf` reads as missing. */
export function getMatching(
  { session, dialect }: Pick<StoreParts, 'session' | 'dialect'>,
  get: (key: JobKey) => Promise<JobSnapshot | null>,
): GetMatching {
  return async (key, { onlyIf }) => {
    if (onlyIf === undefined) {
      return get(key);
    }

    const [found] = await session.read(jobMeeting(session.tables, hashedKey(key), conditionOf(onlyIf, dialect)));
    return found === undefined ? null : get(key);
  };
}
