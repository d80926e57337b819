/**
 * The type of a value after a round trip through JSON, as a handler receives it: a Date becomes a string, and an object
 * with a `toJSON` becomes what that returns. What JSON loses, such as a `Set` or a `Response`, is `never`.
 */
export type FromJson<T> = 0 extends 1 & T
  ? T
  : T extends { toJSON(...args: never): infer Written }
    ? FromJson<Written>
    : T extends Json | void
      ? T
      : T extends Lost
        ? never
        : T extends readonly unknown[]
          ? { [Index in keyof T]: undefined extends T[Index] ? Item<T[Index]> : FromJson<T[Index]> }
          : T extends object
            ? { [Key in keyof T]: FromJson<T[Key]> }
            : T;

/** A type that JSON doesn't change is kept as it is, which also ends the recursion of a recursive type. */
type Json = Primitive | readonly Json[] | { readonly [key: string]: Json | undefined };
type Primitive = string | number | bigint | boolean | null;

type Item<T> = T extends void ? null : FromJson<T>;

type Lost =
  | symbol
  | ((...args: never) => unknown)
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>
  | RegExp
  | AsyncIterable<unknown>
  | { readonly [Symbol.toStringTag]: string }
  // `Response`, `Request` and `Blob`; `Headers`, `FormData` and `URLSearchParams`.
  | { arrayBuffer(): unknown }
  | { append(...args: never): unknown; entries(): unknown };
