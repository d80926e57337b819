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
