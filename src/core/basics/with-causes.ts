const maxCauses = 100;

/**
 * Returns the thrown value and its causes (`cause`, and the `errors` of an AggregateError), breadth-first, without
 * duplicates, and at most 100. Accepts any value and never throws.
 */
export function withCauses(error: unknown): unknown[] {
  const found = new Set([error]);

  // Iterating a Set also visits the items that are added during the loop.
  for (const each of found) {
    for (const cause of causesOf(each)) {
      if (found.size < maxCauses && cause !== undefined && cause !== null) {
        found.add(cause);
      }
    }
  }

  return [...found];
}

function causesOf(error: unknown): unknown[] {
  if (typeof error !== 'object' || error === null) {
    return [];
  }

  try {
    const { cause, errors } = error as { cause?: unknown; errors?: unknown };
    return [cause, ...(Array.isArray(errors) ? (errors as unknown[]).slice(0, maxCauses) : [])];
  } catch {
    // A getter or proxy threw: treat the error as having no causes.
    return [];
  }
}
