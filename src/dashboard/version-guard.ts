/**
 * During a rolling deployment, an older dashboard may receive any link, form or auto-refresh. It ignores the filters that
 * it doesn't know, so it would list and change more. It does reject an invalid time, so URLs with those filters begin a
 * time parameter with a prefix.
 */
interface Guard {
  readonly parameter: string;
  readonly prefix: string;
  readonly isNeeded: (query: URLSearchParams) => boolean;
}

export const guardPrefix = 'v1.2-only_';
export const messageGuardPrefix = 'v1.5-only_';

const ofJobs: Guard = {
  parameter: 'before',
  prefix: guardPrefix,
  isNeeded: query => Boolean(query.get('subject')?.trim()) || query.get('match') === 'displayed',
};

const ofMessages: Guard = {
  parameter: 'since',
  prefix: messageGuardPrefix,
  isNeeded: query => ['group', 'before'].some(name => query.get(name)?.trim()),
};

function guardOf(query: URLSearchParams): Guard {
  return ['messages', 'bulk-messages'].includes(query.get('page') ?? '') ? ofMessages : ofJobs;
}

export function needsGuard(query: URLSearchParams): boolean {
  return guardOf(query).isNeeded(query);
}

export function hasGuard(query: URLSearchParams): boolean {
  const { parameter, prefix } = guardOf(query);
  return query.get(parameter)?.startsWith(prefix) ?? false;
}

/** Adds the prefix if the query needs it. */
export function withGuard(query: URLSearchParams): URLSearchParams {
  const { parameter, prefix } = guardOf(query);
  return needsGuard(query) ? withParameter(query, parameter, prefix + (query.get(parameter) ?? '')) : query;
}

/** A form has the prefix in a hidden field, before the visible one of the same name. */
export function withoutGuard(query: URLSearchParams): URLSearchParams {
  const { parameter, prefix } = guardOf(query);
  return hasGuard(query)
    ? withParameter(query, parameter, query.getAll(parameter).join('').slice(prefix.length))
    : query;
}

function withParameter(query: URLSearchParams, name: string, value: string): URLSearchParams {
  const changed = new URLSearchParams(query);
  if (value === '') {
    changed.delete(name);
  } else {
    changed.set(name, value);
  }

  return changed;
}
