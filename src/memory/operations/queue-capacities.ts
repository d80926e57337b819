import type { MemoryDatabase } from '../tables/memory-database.ts';

/** Tracks how many more jobs each queue may start under its concurrency limit, during one call that starts jobs. */
export class QueueCapacities {
  readonly #database: MemoryDatabase;
  readonly #capacities = new Map<string, number>();

  constructor(database: MemoryDatabase) {
    this.#database = database;
  }

  isPaused(queue: string): boolean {
    return this.#database.queues.get(queue)?.isPaused === true;
  }

  hasCapacity(queue: string): boolean {
    return this.#capacityOf(queue) > 0;
  }

  take(queue: string): void {
    this.#capacities.set(queue, this.#capacityOf(queue) - 1);
  }

  #capacityOf(queue: string): number {
    const capacity = this.#capacities.get(queue) ?? this.#count(queue);
    this.#capacities.set(queue, capacity);

    return capacity;
  }

  #count(queue: string): number {
    const maxRunning = this.#database.queues.get(queue)?.maxRunning ?? null;

    return maxRunning === null
      ? Infinity
      : maxRunning - this.#database.jobs.inState('running').filter(job => job.queue === queue).length;
  }
}
