import type { Micros } from '../basics/time.ts';
import type { TurnOrders } from '../contracts/limit-store.ts';

/** Each priority has its own order, and an application may use any number of priorities. */
const maxOrders = 1000;

/**
 * The order in which names take turns, such as the limit keys of a priority: first in, first out. A name that has had its
 * turn rejoins after those that have appeared meanwhile. The order is stored in a map, so that it can outlive the store
 * (see `TurnsRequest`).
 */
export class Turns {
  readonly #stored: TurnOrders;
  readonly #id: string;

  constructor(stored: TurnOrders, id: string) {
    this.#stored = stored;
    this.#id = id;
  }

  /** Sorts `names`, and forgets all others. New names join in the given order. */
  orderOf(names: readonly string[]): readonly string[] {
    const { waiting = [], served = [] } = this.#stored.get(this.#id) ?? {};
    const unplaced = new Set(names);
    const stillWaiting = waiting.filter(name => unplaced.delete(name));
    const stillServed = served.filter(name => unplaced.delete(name));
    const order = stillWaiting.concat([...unplaced], stillServed);

    this.#write(order, []);
    return order;
  }

  /** Moves names to the end, each to the place of its last occurrence. */
  served(names: readonly string[]): void {
    const { waiting = [], served = [] } = this.#stored.get(this.#id) ?? {};
    const last = new Set([...served, ...names].reverse());

    this.#write(
      waiting.filter(name => !last.has(name)),
      [...last].reverse(),
    );
  }

  #write(waiting: readonly string[], served: readonly string[]): void {
    this.#stored.delete(this.#id);
    if (this.#stored.set(this.#id, { waiting, served }).size > maxOrders) {
      const [oldest] = this.#stored.keys();
      this.#stored.delete(oldest!);
    }
  }
}

interface DueKey {
  readonly key: string;
  readonly dueAt: Micros;
}

/** The order in which new keys join. Ties are broken by key, so that it doesn't depend on the order of rows. */
export function byArrival(a: DueKey, b: DueKey): number {
  return a.dueAt - b.dueAt || Number(a.key > b.key) - Number(a.key < b.key);
}
