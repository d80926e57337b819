import type { AnyDefinition } from '../../../src/core/job/definition.ts';
import type { App } from './each-store.ts';
import { latch, type Latch } from './latch.ts';

/** Jobs that run until the test ends them. */
export class HeldJobs {
  readonly handler;
  readonly #ends = new Map<string, Latch>();

  constructor({ jobs }: App, definition: AnyDefinition) {
    this.handler = jobs.handler(definition, ({ id, signal }) => {
      const end = latch();
      this.#ends.set(id, end);
      signal.addEventListener('abort', () => end.open());
      return end.opened;
    });
  }

  /** The jobs that have started, sorted. */
  get ids(): string[] {
    return [...this.#ends.keys()].sort();
  }

  end(id: string): void {
    this.#ends.get(id)!.open();
  }
}
