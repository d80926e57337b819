import type { AttemptRef } from '../../core/contracts/attempt.ts';

/**
 * Calls `run` with batches that contain each attempt only once, and returns the results in input order. Duplicates go
 * into a later call, because a statement that saw an attempt twice might write one outcome to the job row and the other
 * to the attempt row.
 */
export async function inDistinctBatches<A extends AttemptRef, R>(
  attempts: readonly A[],
  run: (once: readonly A[]) => Promise<readonly R[]>,
): Promise<R[]> {
  if (attempts.length === 0) {
    return [];
  }

  const isRepeated = repetitions(attempts);
  const once = [...(await run(attempts.filter((_, index) => !isRepeated[index])))];
  const again = await inDistinctBatches(
    attempts.filter((_, index) => isRepeated[index]),
    run,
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
