import type { Batching } from '../job/batching.ts';

/** What `transactionalBatch()` attaches to the handler that it returns. */
export interface JobBatching extends Batching<object> {
  readonly work: (em: unknown, jobs: readonly object[]) => unknown;
}

/** A registered symbol, so that the ESM and CommonJS copies of this package share it. */
export const batchingField = Symbol.for('mikro-orm-jobs.handler.batching');

/** Undefined for an ordinary handler, also one that calls a batch handler. */
export function batchingOf(handler: { readonly run: object }): JobBatching | undefined {
  return (handler.run as { readonly [batchingField]?: JobBatching })[batchingField];
}
