// In-memory jobs, for tests and demos. NOT DURABLE: all data is lost when the process ends.
export { MemoryJobs, type MemoryExecutorOptions, type MemoryJobsOptions } from './memory-jobs.ts';

// The stores behind `MemoryJobs`: for a custom executor, or to simulate several processes with one `MemoryDatabase`.
export { MemoryDatabase } from './tables/memory-database.ts';
export { MemoryIdempotencyStore } from './memory-idempotency-store.ts';
export { MemoryJobStore, type MemoryStoreParts } from './memory-job-store.ts';
export { MemoryQueueStore } from './memory-queue-store.ts';
export { MemoryRecurringStore } from './memory-recurring-store.ts';
export { memoryStores, type MemoryStores } from './memory-stores.ts';
