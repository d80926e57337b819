import { Raw } from '../statement.ts';

/**
 * Whether a running job with the option `keep: 'job'` or `'nothing'` (no attempt row for its first attempt) has only
 * been inserted (revision 1) and started (revision 2), so that no other table has rows for it. Resolving its
 * dependencies, or a progress report (which writes the attempt row), would have incremented the revision.
 */
export function hasNoOtherRows(job: string): Raw {
  return new Raw(`${job}.revision = 2`);
}
