/**
 * An optional method on the EntityManager of a transaction that this library has opened. A registered symbol, so that
 * the ESM and CommonJS copies of this package share it.
 */
export const beforeBatchCallback = Symbol.for('mikro-orm-jobs.beforeBatchCallback');

/** Tells the transaction that a batch handler's callback runs in it. Does nothing for any other `em`, or a test double. */
export function prepareForBatch(em: unknown): void {
  (em as { readonly [beforeBatchCallback]?: () => void } | undefined)?.[beforeBatchCallback]?.();
}
