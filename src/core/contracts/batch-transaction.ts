/**
 * An optional method on the EntityManager of a transaction that this library has opened. A registered symbol, so that
 * the ESM and CommonJS copies of this package share it.
 */
export const beforeBatchCallback = Symbol.for('mikro-orm-jobs.beforeBatchCallback');

/** Tells the transaction that a batch handler's callback runs in it. Does nothing for any other `em`, or a test double. */
export function prepareForBatch(em: unknown): void {
  (em as { readonly [beforeBatchCallback]?: () => void } | undefined)?.[beforeBatchCallback]?.();
}

/** Like `beforeBatchCallback`, for a transaction that several members share. */
export const aroundSharedCallback = Symbol.for('mikro-orm-jobs.aroundSharedCallback');

/** Runs the callback of several members. The transaction fails if one of them may get another result than it would alone. */
export function runShared<T>(em: unknown, callback: () => T): T {
  type Around = (em: unknown, callback: () => T) => T;
  const around = (em as { readonly [aroundSharedCallback]?: Around } | undefined)?.[aroundSharedCallback];

  return around === undefined ? callback() : around(em, callback);
}
