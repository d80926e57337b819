/**
 * The type of a value after a round trip through JSON, as `job.once` returns it: a Date becomes a string, and an
 * object with a `toJSON` becomes what that returns.
 */
export type FromJson<T> = 0 extends 1 & T
  ? T
  : T extends { toJSON(...args: never): infer Json }
    ? FromJson<Json>
    : T extends string | number | boolean | null | undefined | void
      ? T
      : T extends bigint | symbol | ((...args: never) => unknown)
        ? never
        : T extends object
          ? { [Key in keyof T]: FromJson<T[Key]> }
          : T;
