import { describeKey, JobsError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';

/**
 * The replacement payload (`repair`) was created by a different definition or version than the job's. The job is
 * unchanged.
 */
export class RepairMismatchError extends JobsError {
  readonly code = 'REPAIR_MISMATCH';
  readonly key: JobKey;
  readonly stored: DefinitionName;
  readonly repaired: DefinitionName;

  constructor(key: JobKey, stored: DefinitionName, repaired: DefinitionName) {
    super(
      `Job ${describeKey(key)} is ${stored.name}@${stored.version} and can't be repaired with a payload of ` +
        `${repaired.name}@${repaired.version}. Create the repaired payload with the job's own definition.`,
    );
    this.key = key;
    this.stored = { name: stored.name, version: stored.version };
    this.repaired = { name: repaired.name, version: repaired.version };
  }
}

interface DefinitionName {
  readonly name: string;
  readonly version: string;
}

/** The database skipped an update that should have applied, usually because of a trigger or rule. */
export class UpdateRefusedError extends JobsError {
  readonly code = 'UPDATE_REFUSED';
  readonly key: JobKey;

  constructor(key: JobKey) {
    super(
      `The database didn't update job ${describeKey(key)}, although its state allows it. Check for a trigger or rule ` +
        'on its table.',
    );
    this.key = key;
  }
}

/** An admin query, such as a job search, exceeded its statement timeout of three seconds. Narrow the filter. */
export class QueryTooSlowError extends JobsError {
  readonly code = 'QUERY_TOO_SLOW';
  readonly operation: string;

  constructor(operation: string, options?: ErrorOptions) {
    super(
      `${operation} exceeded the statement timeout. Narrow the filter, or retry when the database is less busy.`,
      options,
    );
    this.operation = operation;
  }
}
