import { mergedLanes } from '../../core/stores/claim-rules.ts';
import type { DueLane, DueLanes } from '../../core/contracts/claims.ts';

/** Bounds the buffer: while the executor is too busy to claim jobs, any number of notifications may arrive. */
const maxBuffered = 1000;

/**
 * Buffers the notifications since the last claim: the lanes (queue + name + version + priority) with due jobs, or
 * `'anywhere'` if they are unknown.
 */
export class NotifiedLanes {
  #lanes: DueLane[] = [];
  #mayBeAnywhere = true;

  add(lanes: DueLanes): void {
    if (lanes === 'anywhere' || this.#lanes.length + lanes.length > maxBuffered) {
      this.#mayBeAnywhere = true;
      this.#lanes = [];
    } else if (!this.#mayBeAnywhere) {
      this.#lanes.push(...lanes);
    }
  }

  /** Returns the lanes for the next claim and clears the buffer. Without a notification, returns `'anywhere'`. */
  take(): DueLanes {
    const lanes = this.#mayBeAnywhere || this.#lanes.length === 0 ? 'anywhere' : mergedLanes(this.#lanes);
    this.#lanes = [];
    this.#mayBeAnywhere = false;

    return lanes;
  }
}
