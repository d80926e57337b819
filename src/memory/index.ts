// In-memory jobs, for tests and demos. NOT DURABLE: all data is lost when the process ends.
export { MemoryJobs, type MemoryExecutorOptions, type MemoryJobsOptions } from './memory-jobs.ts';

// The stores behind `MemoryJobs`: for a custom executor, or to simulate several processes with one `MemoryDatabase`.
export { MemoryDatabase } from './tables/memory-database.ts';
export { memoryStores, type MemoryStores } from './memory-stores.ts';
