import { slicesOf } from '../core/basics/slices.ts';

/**
 * Each failure divides the group size by this factor. After four (6^4 = 1,296), a message is sent alone, because the
 * relay's `batchSize` option is at most 1,000.
 */
const shrinkage = 6;

/**
 * Splits the outbox messages that the relay has claimed into groups, one per `transport.publish()` call. The more often
 * a message has failed, the smaller its call, because the message may crash the process, which counts as a failure for
 * the others too. Messages that failed or were in a rejected call go last and in random order, so that most of their
 * neighbours are sent before them.
 *
 * @param maxGroupOf the largest call for a message that was in a rejected call; undefined for the others
 */
export function groupsOf<M extends { readonly failureCount: number }>(
  messages: readonly M[],
  batchSize: number,
  random: () => number,
  maxGroupOf: (message: M) => number | undefined = () => undefined,
): Array<readonly M[]> {
  const untried: M[] = [];
  const bySize = new Map<number, M[]>();

  for (const message of messages) {
    const maxGroup = maxGroupOf(message);
    if (message.failureCount === 0 && maxGroup === undefined) {
      untried.push(message);
    } else {
      const byFailures = Math.max(1, Math.floor(batchSize / shrinkage ** message.failureCount));
      const size = Math.min(byFailures, maxGroup ?? Infinity);
      bySize.set(size, bySize.get(size) ?? []);
      bySize.get(size)!.push(message);
    }
  }

  const ordered = (equal: readonly M[]) => shuffled(equal, random).sort((a, b) => a.failureCount - b.failureCount);
  const tried = [...bySize].sort(([a], [b]) => b - a).flatMap(([size, equal]) => slicesOf(ordered(equal), size));

  return [...slicesOf(untried, batchSize), ...tried];
}

function shuffled<T>(items: readonly T[], random: () => number): T[] {
  return items
    .map(item => ({ item, place: random() }))
    .sort((a, b) => a.place - b.place)
    .map(({ item }) => item);
}
