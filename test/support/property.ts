import { randomNumbers } from './random.ts';

/** Makes the same choices for the same seed. */
export class Random {
  readonly #next: () => number;

  constructor(seed: number) {
    this.#next = randomNumbers(seed);
  }

  /** Both bounds are inclusive. */
  integer(min: number, max: number): number {
    return min + Math.floor(this.#next() * (max - min + 1));
  }

  chance(probability: number): boolean {
    return this.#next() < probability;
  }

  oneOf<T>(choices: readonly T[]): T {
    return choices[this.integer(0, choices.length - 1)]!;
  }

  array<T>(min: number, max: number, item: () => T): T[] {
    return Array.from({ length: this.integer(min, max) }, item);
  }

  /** Inserts one of `pieces` into a string, replaces a character with it, or deletes a character. */
  mutate(text: string, pieces: readonly string[]): string {
    const at = this.integer(0, text.length);
    return (
      text.slice(0, at) + this.oneOf(['', this.oneOf(pieces), this.oneOf(pieces)]) + text.slice(at + this.integer(0, 1))
    );
  }
}

/** Checks a property with the seeds from 0 to `count` - 1. A failure names its seed. */
export async function forSeeds(count: number, check: (random: Random) => void | Promise<void>): Promise<void> {
  for (let seed = 0; seed < count; seed++) {
    try {
      await check(new Random(seed));
    } catch (error) {
      throw new Error(`The property fails with seed ${seed}.`, { cause: error });
    }
  }
}

/** Returns the result of a call, or the error that it throws. */
export function resultOrError(call: () => unknown): unknown {
  try {
    return call();
  } catch (error) {
    return error;
  }
}
