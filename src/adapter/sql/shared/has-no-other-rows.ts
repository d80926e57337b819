import { Raw } from '../statement.ts';

/**
 * Whether a running job with `keep: 'job'` or `'nothing'` was only inserted and started. Then no other table has a row of it: the end
 * of a wait for parents, and a progress report, which writes the attempt's row, would each have raised the revision.
 */
export function hasNoOtherRows(job: string): Raw {
  return new Raw(`${job}.revision = 2`);
}
