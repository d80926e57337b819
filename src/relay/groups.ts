import { slicesOf } from '../core/basics/slices.ts';

/** By how much each failure makes a group smaller: after four, a message of any batch goes alone. */
const shrinkage = 6;

/**
 * Parts a batch so that a message goes with the fewer others the more often it has failed: one of them may end the process with all that
 * are on their way. They come last, in random order, so that most of their neighbours are sent before it.
 */
export function groupsOf<M extends { readonly failureCount: number }>(
  messages: readonly M[],
  batchSize: number,
  random: () => number,
): Array<readonly M[]> {
  const counts = [...new Set(messages.map(({ failureCount }) => failureCount))].sort((a, b) => a - b);

  return counts.flatMap(failures => {
    const equal = messages.filter(({ failureCount }) => failureCount === failures);
    const size = Math.max(1, Math.floor(batchSize / shrinkage ** failures));
    return slicesOf(failures === 0 ? equal : shuffled(equal, random), size);
  });
}

function shuffled<T>(items: readonly T[], random: () => number): T[] {
  return items
    .map(item => ({ item, place: random() }))
    .sort((a, b) => a.place - b.place)
    .map(({ item }) => item);
}
