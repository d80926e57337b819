import type { AttemptRef } from '../../core/contracts/attempt.ts';

/**
 * Calls `judge` with batches that contain each attempt only once, and returns the results in input order. Duplicates go
 * into a later call, because a statement that saw an attempt twice might write one outcome to the job row and the other
 * to the attempt row.
 */
export async function eachOnce<A extends AttemptRef, R>(
  asked: readonly A[],
  judge: (once: readonly A[]) => Promise<readonly R[]>,
): Promise<R[]> {
  if (asked.length === 0) {
    return [];
  }

  const isRepeated = repetitions(asked);
  const once = [...(await judge(asked.filter((_, index) => !isRepeated[index])))];
  const again = await eachOnce(
    asked.filter((_, index) => isRepeated[index]),
    judge,
  );

  return isRepeated.map(isRepeated => (isRepeated ? again : once).shift()!);
}

function repetitions(attempts: readonly AttemptRef[]): boolean[] {
  const seen = new Set<string>();

  return attempts.map(({ scope, id, attempt, token }) => {
    const sizeBefore = seen.size;
    return seen.add(`${token}/${attempt}/${id}/${scope}`).size === sizeBefore;
  });
}
