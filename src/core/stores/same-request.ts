import type { IdentityDifference } from '../basics/errors.ts';
import type { Submission } from '../job/submission.ts';

/** The fields that must be equal for a submission to count as a repeat of the job stored under its scope and id. */
export type RequestFields = Pick<Submission, 'name' | 'version' | 'payload' | 'queue' | 'maxAttempts' | 'notBefore'>;

/**
 * Returns the differences between a submission and the job stored under its scope and id; an empty array means the same
 * request. Strings are compared exactly, JSON isn't normalized, and a missing `notBefore` differs from one that equals
 * the creation time.
 */
export function differencesBetween(stored: RequestFields, submitted: RequestFields): IdentityDifference[] {
  const plain = (['name', 'version', 'queue', 'maxAttempts'] as const)
    .filter(field => stored[field] !== submitted[field])
    .map(field => ({ field, stored: stored[field], submitted: submitted[field] }));
  const payload = stored.payload === submitted.payload ? [] : [{ field: 'payload' as const }];
  const notBefore =
    stored.notBefore?.getTime() === submitted.notBefore?.getTime()
      ? []
      : [{ field: 'notBefore' as const, stored: stored.notBefore, submitted: submitted.notBefore }];

  return [...plain, ...payload, ...notBefore];
}
