import type { JobFilter } from '../../index.ts';

/** A job filter without the scope. `group` is the id of a group from `deadLetters.groups()`. */
export type ListFilter = Omit<JobFilter, 'scope'> & { readonly group?: string };

/** Adapts a filter for `deadLetters`: a group already determines the states, definition and reason. */
export function deadLetterFilter(filter: ListFilter): ListFilter {
  if (filter.group === undefined) {
    return filter;
  }

  const { states: _, names: __, reasons: ___, finishedBefore: ____, ...others } = filter;
  return others;
}
