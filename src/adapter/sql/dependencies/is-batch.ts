import { Raw } from '../statement.ts';

/**
 * Whether the `job_id` of a dependency is a batch, whose members are stored as its parents. No job's id has a space.
 * Not a range, because most collations ignore spaces.
 */
export function isBatch(jobId: string): Raw {
  return new Raw(`(substr(${jobId}, 1, 6) = 'batch ')`);
}
