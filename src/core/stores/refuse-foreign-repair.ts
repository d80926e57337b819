import { RepairMismatchError } from '../contracts/control-errors.ts';
import type { JobSnapshot } from '../job/snapshot.ts';
import type { Resurrection } from '../contracts/repair.ts';

/**
 * Validates a repair before a store applies it.
 *
 * @throws RepairMismatchError if an operator's replacement payload is for another definition or version than the job
 */
export function refuseForeignRepair(
  job: Pick<JobSnapshot, 'scope' | 'id' | 'name' | 'version'>,
  repair: Resurrection['repair'],
): void {
  if (repair !== undefined && (repair.name !== job.name || repair.version !== job.version)) {
    throw new RepairMismatchError({ scope: job.scope, id: job.id }, job, repair);
  }
}
