import { setTimeout as delay } from 'node:timers/promises';
import type { Pace, Restore } from '../contracts.ts';

/** One for each process of a rolling restart. */
export const partitionCount = 4;
/** The client reports on its group every 5 s, and may do so a few times within each limit of the invariants. */
const maxSpeed = 20;

/** The timers of librdkafka and of the broker are real, so virtual time must not leave them behind. */
export class KafkaPace implements Pace {
  readonly #isDisturbed: () => boolean;
  #lastStepAt = 0;
  #isSlowedDown = false;

  constructor(isDisturbed: () => boolean) {
    this.#isDisturbed = isDisturbed;
  }

  async wait(ms: number, partitions: readonly number[]): Promise<void> {
    const isBalanced = !partitions.includes(0) && partitions.reduce((sum, each) => sum + each, 0) === partitionCount;
    const isRealTime = partitions.length > 0 && (!isBalanced || this.#isSlowedDown || this.#isDisturbed());

    await delay(Math.max(this.#lastStepAt + ms / (isRealTime ? 1 : maxSpeed) - performance.now(), 0));
    this.#lastStepAt = performance.now();
  }

  slowDown(): Restore {
    this.#isSlowedDown = true;

    return () => void (this.#isSlowedDown = false);
  }
}
