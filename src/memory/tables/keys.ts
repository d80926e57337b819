import { keyText, type JobKey } from '../../core/basics/job-key.ts';

export { keyText as keyOf } from '../../core/basics/job-key.ts';

export function attemptKeyOf({ scope, id, attempt }: JobKey & { readonly attempt: number }): string {
  return `${attempt}/${keyText({ scope, id })}`;
}

/** Joins a scope and a job's deduplication key into the string that an unfinished job holds in `StoredJob.heldKey`. */
export function uniqueKeyOf(scope: string, uniqueKey: string): string {
  return keyText({ scope, id: uniqueKey });
}
