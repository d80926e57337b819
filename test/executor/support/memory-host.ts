import type { Clock } from '../../../src/core/basics/clock.ts';
import { MemoryEnvironment } from '../../../src/memory/memory-environment.ts';
import { internalMemoryStores } from '../../../src/memory/memory-stores.ts';
import { MemoryDatabase } from '../../../src/memory/tables/memory-database.ts';
import { Log } from './log.ts';

/** The host of an `Executor` on new memory stores. */
export function memoryHost(clock: Clock) {
  const { jobs: store, recurring, idempotency } = internalMemoryStores(clock, new MemoryDatabase());
  const environment = new MemoryEnvironment(store);
  const stage = (_: unknown, ...submit: Parameters<typeof store.submit>) => store.submit(...submit);

  return { store, recurring, idempotency, environment, stage, clock, logger: new Log(), random: () => 0.5 };
}
