import { Raw } from '../statement.ts';

/**
 * Whether a running job with `keep: 'job'` or `'nothing'` has only been inserted and started, so that no other table
 * has rows for it. Resolving its dependencies, or a progress report (which writes the attempt row), would have
 * incremented the revision.
 */
export function hasNoOtherRows(job: string): Raw {
  return new Raw(`${job}.revision = 2`);
}
