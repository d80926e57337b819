import { CreationClock, type Clock } from '../core/basics/clock.ts';
import type { IdempotencyStore } from '../core/contracts/idempotency-store.ts';
import type { QueueStore } from '../core/contracts/queue-store.ts';
import type { RecurringStore } from '../core/contracts/recurring-store.ts';
import type { Store } from '../core/contracts/store.ts';
import { MemoryDatabase } from './tables/memory-database.ts';
import { MemoryIdempotencyStore } from './memory-idempotency-store.ts';
import { MemoryQueueStore } from './memory-queue-store.ts';
import { MemoryRecurringStore } from './memory-recurring-store.ts';
import { MemoryAdminStore } from './memory-admin-store.ts';
import { MemoryLimitKeyStore } from './memory-limit-key-store.ts';

/** What `memoryStores()` returns: stores that share one `MemoryDatabase`. */
export interface MemoryStores {
  readonly jobs: Store;
  readonly queues: QueueStore;
  readonly recurring: RecurringStore;
  readonly idempotency: IdempotencyStore;
}

/**
 * Creates the in-memory stores of one process. NOT DURABLE.
 *
 * @param database share one to simulate several processes, each with its own clock.
 * @default an empty one
 */
export function memoryStores(clock: Clock, database: MemoryDatabase = new MemoryDatabase()): MemoryStores {
  return internalMemoryStores(clock, database);
}

/** Like `memoryStores`, with the classes as types, and the store of limit keys. */
export function internalMemoryStores(clock: Clock, database: MemoryDatabase) {
  const parts = { database, clock, creationClock: new CreationClock(clock) };

  return Object.freeze({
    jobs: new MemoryAdminStore(parts),
    queues: new MemoryQueueStore(parts),
    limits: new MemoryLimitKeyStore(parts),
    recurring: new MemoryRecurringStore(parts),
    idempotency: new MemoryIdempotencyStore(parts),
  });
}
