import { sha256 } from './text.ts';

/** Identifies a job: its scope, and its id within the scope. */
export interface JobKey {
  /** Separates jobs, for example by tenant. Compared byte for byte; `''` if none was given. */
  readonly scope: string;
  /** 1 to 128 printable ASCII characters. */
  readonly id: string;
}

/** Serializes a job key. The scope is length-prefixed, so that "a"+"bc" and "ab"+"c" differ. */
export function keyText({ scope, id }: JobKey): string {
  return `${scope.length}:${scope}${id}`;
}

/**
 * A colon in the scope would make `scope:id` ambiguous, and an HTTP header takes only printable ASCII. The hash has no
 * colon, so it never equals another job's plain key. Other systems have stored these keys: never change the formula.
 */
export function idempotencyKeyOf(key: JobKey): string {
  return /[^ -~]|:/.test(key.scope) ? sha256(keyText(key)) : `${key.scope}:${key.id}`;
}
