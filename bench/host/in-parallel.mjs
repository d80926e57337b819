import { range } from '../measure/numbers.mjs';

/** Calls `work` for each item, from so many concurrent callers. */
export async function inParallel(callers, items, work) {
  const remaining = items.values();

  await Promise.all(
    range(callers).map(async () => {
      for (const item of remaining) await work(item);
    }),
  );
}

export function chunksOf(items, size) {
  return range(Math.ceil(items.length / size)).map(index => items.slice(index * size, (index + 1) * size));
}
