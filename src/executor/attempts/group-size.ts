import { resultIn } from '../../core/contracts/store.ts';
import type { Ended } from './attempt-events.ts';

/** The maximum number of job outcomes per write. With batches of 100, each job costs 20% more. */
export const maxGroup = 500;
/** Bounds the size of a statement: 500 results of 1 MB would exceed the limits of V8's strings and of `jsonb`. */
const maxResultCharacters = 4_000_000;

/** How many of the due outcomes to store with the next write. At least one, because no result exceeds the limit. */
export function groupSize(due: readonly Ended[]): number {
  const most = Math.min(due.length, maxGroup);

  for (let size = 0, characters = 0; size < most; size++) {
    characters += resultIn(due[size]!.settlement)?.length ?? 0;
    if (characters > maxResultCharacters) {
      return size;
    }
  }

  return most;
}
