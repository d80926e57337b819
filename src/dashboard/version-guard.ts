/**
 * During a rolling deployment, a dashboard of 1.1 may receive any link, form or auto-refresh. It ignores `subject` and
 * `match`, so it would list and change other jobs. It does reject an invalid `before` in every job list and bulk action,
 * so URLs with those filters begin that parameter with this prefix.
 */
export const guardPrefix = 'v1.2-only_';

export function needsGuard(query: URLSearchParams): boolean {
  return Boolean(query.get('subject')?.trim()) || query.get('match') === 'displayed';
}

export function hasGuard(query: URLSearchParams): boolean {
  return query.get('before')?.startsWith(guardPrefix) ?? false;
}

/** Adds the prefix if the query needs it. */
export function withGuard(query: URLSearchParams): URLSearchParams {
  return needsGuard(query) ? withBefore(query, guardPrefix + (query.get('before') ?? '')) : query;
}

export function withoutGuard(query: URLSearchParams): URLSearchParams {
  return hasGuard(query) ? withBefore(query, query.get('before')!.slice(guardPrefix.length)) : query;
}

function withBefore(query: URLSearchParams, before: string): URLSearchParams {
  const changed = new URLSearchParams(query);
  if (before === '') {
    changed.delete('before');
  } else {
    changed.set('before', before);
  }

  return changed;
}
