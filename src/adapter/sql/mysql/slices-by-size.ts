/**
 * MariaDB accepts statements of 16 MiB by default. A character takes up to 7 bytes there: a control character that is
 * escaped as JSON and then as SQL.
 */
const maxCharacters = 2_000_000;

/** Splits rows (objects or arrays) into slices that each fit into one statement. */
export function* slicesBySize<R extends object>(rows: readonly R[]): Generator<R[]> {
  let start = 0;
  let total = 0;

  for (const [index, row] of rows.entries()) {
    const size = Object.values(row).reduce<number>((sum, value) => sum + sizeOf(value), 0);
    if (index > start && total + size > maxCharacters) {
      yield rows.slice(start, index);
      [start, total] = [index, 0];
    }
    total += size;
  }

  if (rows.length > 0) {
    yield rows.slice(start);
  }
}

function sizeOf(value: unknown): number {
  return 4 + (typeof value === 'string' ? value.length : 0);
}
