import type { KeyedLane, ProposedKey } from '../../sql/claims/key-statements.ts';
import type { LaneKeys } from './lane-keys.ts';

/**
 * The keys whose next room belongs to a higher priority. A claim sends a statement for each priority, so a key that was
 * full or locked for a high one may be free when the claim gets to a low one.
 */
export class ReservedKeys {
  readonly #priorities = new Map<string, number>();

  /** Call when a claim has started what it can in these lanes, and goes on to a lower priority. */
  add(lanes: readonly LaneKeys[]): void {
    for (const { lane, waitingKeys } of lanes) {
      for (const id of waitingKeys.map(key => idOf(key, lane))) {
        this.#priorities.set(id, Math.max(lane.priority, this.#priorities.get(id) ?? -Infinity));
      }
    }
  }

  without(proposals: ProposedKey[]): ProposedKey[] {
    const isFree = ({ key, lane }: ProposedKey) =>
      lane.priority >= (this.#priorities.get(idOf(key, lane)) ?? -Infinity);
    return this.#priorities.size === 0 ? proposals : proposals.filter(isFree);
  }
}

/** Includes the limits, because a key that is full for one definition may have room for another. */
function idOf(key: string, { limit }: KeyedLane): string {
  return JSON.stringify([key, limit]);
}
