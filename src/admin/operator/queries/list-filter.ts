import type { JobFilter } from '../../../index.ts';

/** A job filter without the scope. `group` is the id of a group from `deadLetters.groups()`. */
export type ListFilter = Omit<JobFilter, 'scope'> & { readonly group?: string };

/**
 * Adapts a filter for `deadLetters`: a `group` (failed jobs with the same kind of error) already determines the state,
 * job name and failure reason, so those filters are dropped, as is `finishedBefore`.
 */
export function deadLetterFilter(filter: ListFilter): ListFilter {
  if (filter.group === undefined) {
    return filter;
  }

  const { states: _, names: __, reasons: ___, finishedBefore: ____, ...others } = filter;
  return others;
}
