import { keyText, type JobKey } from '../../core/basics/job-key.ts';

export { keyText as keyOf } from '../../core/basics/job-key.ts';

export function attemptKeyOf({ scope, id, attempt }: JobKey & { readonly attempt: number }): string {
  return `${attempt}/${keyText({ scope, id })}`;
}

/** The scoped form of a unique key, which an active job holds in `heldKey`. */
export function uniqueKeyOf(scope: string, uniqueKey: string): string {
  return keyText({ scope, id: uniqueKey });
}
