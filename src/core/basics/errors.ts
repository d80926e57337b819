import type { JobKey } from './job-key.ts';

const brand = Symbol.for('mikro-orm-jobs.error');

/** The base class of all errors of this library. `code` is stable, and the details are fields. */
export abstract class JobsError extends Error {
  abstract readonly code: string;

  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
    Object.defineProperty(this, brand, { value: true });
  }
}

/** Recognises errors of ours by a registered symbol, so that an ESM and a CommonJS copy of this package know each other's. */
export function isJobsError(error: unknown): error is JobsError {
  return typeof error === 'object' && error !== null && brand in error;
}

/** A submission is invalid. Nothing was sent to the database. */
export class InvalidSubmissionError extends JobsError {
  readonly code = 'INVALID_SUBMISSION';
  readonly field: string;
  readonly rule: string;

  /** @param options with `got`, the message shows that value */
  constructor(field: string, rule: string, options: ErrorOptions & { readonly got?: unknown } = {}) {
    const got = 'got' in options ? `, got ${shown(options.got)}` : '';
    super(`Invalid submission: expected \`${field}\` to ${rule}${got}.`, options);
    this.field = field;
    this.rule = rule;
  }
}

/** An option is invalid, by itself or together with others. */
export class InvalidOptionError extends JobsError {
  readonly code = 'INVALID_OPTION';
  readonly option: string;
  readonly rule: string;
  readonly value: unknown;

  constructor(option: string, rule: string, value: unknown) {
    super(`Invalid option: expected \`${option}\` to ${rule}, got ${shown(value)}.`);
    this.option = option;
    this.rule = rule;
    this.value = value;
  }
}

/** `stage()`, or another call that works in a transaction of yours, was made without an open one. */
export class TransactionRequiredError extends JobsError {
  readonly code = 'TRANSACTION_REQUIRED';

  constructor(what: string, advice: string) {
    super(`${what} must be called in an explicit transaction: ${advice}`);
  }
}

/** A call that uses its own connection was made inside a transaction of the same ORM. */
export class AmbientTransactionError extends JobsError {
  readonly code = 'AMBIENT_TRANSACTION';
  readonly operation: string;

  constructor(operation: string, advice: string) {
    super(
      `${operation} works on its own connection and was called inside a transaction: with SQLite it would wait for that ` +
        `transaction forever, elsewhere it would not be part of it. ${advice}`,
    );
    this.operation = operation;
  }
}

/**
 * The transaction has ended, and what you asked for would have been committed by itself. Either it was rolled back because
 * something else failed, for example in the same `Promise.all()`. Or SQLite has ended it by itself, as it may when the disk
 * is full, and your code caught the error and went on (with MikroORM 6, only the commit fails then).
 */
export class TransactionEndedError extends JobsError {
  readonly code = 'TRANSACTION_ENDED';

  constructor(why: string) {
    super(`This transaction has ended. ${why}`);
  }
}

/** The callback of `job.transactional()` called `begin`, `commit` or `rollback`. All that it wrote is rolled back. */
export class TransactionControlError extends JobsError {
  readonly code = 'TRANSACTION_CONTROL';
  readonly call: string;

  constructor(call: string) {
    super(
      `${call} was called inside \`job.transactional()\`, which commits or rolls back by itself: return to commit, throw to roll back.`,
    );
    this.call = call;
  }
}

/** The EntityManager isn't the one of the open transaction, or belongs to another ORM or another copy of MikroORM. */
export class EntityManagerMismatchError extends JobsError {
  readonly code = 'ENTITY_MANAGER_MISMATCH';

  constructor(explanation: string) {
    super(explanation);
  }
}

/** One difference between the stored job and the request that has the same identity. Payloads are never shown. */
export interface IdentityDifference {
  readonly field: 'name' | 'version' | 'payload' | 'queue' | 'maxAttempts' | 'notBefore';
  readonly stored?: unknown;
  readonly submitted?: unknown;
}

/**
 * A different request with this scope and id is stored, and is unchanged. Roll your transaction back: the rest of it
 * belongs to a request that was refused.
 */
export class JobIdentityConflictError extends JobsError {
  readonly code = 'JOB_IDENTITY_CONFLICT';
  readonly key: JobKey;
  readonly differences: readonly IdentityDifference[];

  constructor(key: JobKey, differences: readonly IdentityDifference[]) {
    super(`Job ${describeKey(key)} already exists with a different request: ${differences.map(describe).join(', ')}.`);
    this.key = key;
    this.differences = differences;
  }
}

/** A parent is neither stored nor part of the same call. Nothing of the call is stored. */
export class ParentNotFoundError extends JobsError {
  readonly code = 'PARENT_NOT_FOUND';
  readonly key: JobKey;
  readonly parentId: string;

  constructor(key: JobKey, parentId: string) {
    super(
      `Job ${describeKey(key)} depends on "${parentId}", which is neither stored in its scope nor part of this call.`,
    );
    this.key = key;
    this.parentId = parentId;
  }
}

/**
 * Somebody has deleted the row of the attempt by hand, so nothing was written. It is the `cause` of the
 * `AttemptAbortedError` with which `job.transactional()` rejects.
 */
export class AttemptMissingError extends JobsError {
  readonly code = 'ATTEMPT_MISSING';
  readonly key: JobKey;
  readonly attempt: number;

  constructor(key: JobKey, attempt: number) {
    super(`Attempt ${attempt} of job ${describeKey(key)} has no row any more; the job was not changed.`);
    this.key = key;
    this.attempt = attempt;
  }
}

/** `job.transactional()` was called a second time, or it or `job.once()` after the attempt had ended. */
export class AttemptSettledError extends JobsError {
  readonly code = 'ATTEMPT_SETTLED';
  readonly key: JobKey;
  readonly attempt: number;

  /** @param since what it came after, for example `'was settled'` */
  constructor(key: JobKey, attempt: number, operation: string, since: string, options?: ErrorOptions) {
    super(
      `${operation} came after attempt ${attempt} of job ${describeKey(key)} ${since}; it is the last thing that a handler does, once.`,
      options,
    );
    this.key = key;
    this.attempt = attempt;
  }
}

/**
 * The attempt no longer owns its job, because it was recovered elsewhere. What it wrote in its transaction is rolled
 * back. It is the `cause` of an `AttemptAbortedError` whose `why` is `lost`.
 */
export class StaleAttemptError extends JobsError {
  readonly code = 'STALE_ATTEMPT';
  readonly key: JobKey;
  readonly attempt: number;

  constructor(key: JobKey, attempt: number) {
    super(`Attempt ${attempt} of job ${describeKey(key)} no longer owns the job; nothing was written.`);
    this.key = key;
    this.attempt = attempt;
  }
}

/** `jobEntities` are missing in the ORM's configuration. */
export class EntitiesNotRegisteredError extends JobsError {
  readonly code = 'ENTITIES_NOT_REGISTERED';
  readonly entities: readonly string[];

  constructor(entities: readonly string[]) {
    super(
      `The ORM doesn't know ${entities.join(', ')}: add \`...jobEntities\` (from 'mikro-orm-jobs') to \`entities\` in its configuration, and to \`entitiesTs\` if it has that.`,
    );
    this.entities = entities;
  }
}

/** The library's tables, columns of them, or privileges that an executor or relay needs are missing in the database. */
export class SchemaMissingError extends JobsError {
  readonly code = 'SCHEMA_MISSING';

  /** @param options for the message: the `missing` tables and columns, or the missing `grants` */
  constructor(options: ErrorOptions & Partial<Record<'missing' | 'grants', readonly string[]>> = {}) {
    const { missing, grants } = options;
    super(
      grants === undefined
        ? `The tables of mikro-orm-jobs are missing or outdated${missing ? ` (not found: ${missing.join(', ')})` : ''}. ` +
            'Create them with `npx mikro-orm migration:create` and ' +
            '`npx mikro-orm migration:up`, or run the shipped `jobMigrations`: see docs/tables.md in the package. If ' +
            '`migration:create` finds no changes, `entitiesTs` in the configuration lacks `...jobEntities`.'
        : `The database role lacks privileges on the tables of mikro-orm-jobs. Grant it ${grants.join('; ')}.`,
      options,
    );
  }
}

/** The library doesn't support this driver. */
export class UnsupportedDriverError extends JobsError {
  readonly code = 'UNSUPPORTED_DRIVER';
  readonly driver: string;

  constructor(driver: string) {
    super(`mikro-orm-jobs supports MikroORM's SQLite and PostgreSQL drivers, not ${driver}.`);
    this.driver = driver;
  }
}

/** No connection was free in time. */
export class ConnectionTimeoutError extends JobsError {
  readonly code = 'CONNECTION_TIMEOUT';

  constructor(operation: string, options?: ErrorOptions) {
    super(
      `${operation} got no connection in time. Is it awaited while an \`em.begin()\` is open on a driver or pool with one ` +
        'connection? Then use that transaction (`stage()`), or call it afterwards. Nothing was written, and the call can be repeated.',
      options,
    );
  }
}

/**
 * The database didn't store the row, and there is no other in its place. The usual reason is a trigger or rule of
 * yours.
 */
export class InsertRefusedError extends JobsError {
  readonly code = 'INSERT_REFUSED';
  readonly key: JobKey;

  constructor(key: JobKey) {
    super(
      `The database silently skipped the insert of job ${describeKey(key)}. Is there a trigger or rule on its table?`,
    );
    this.key = key;
  }
}

/** `"id"`, or `"id" in scope "s"`. */
export function describeKey(key: JobKey): string {
  return key.scope === '' ? `"${key.id}"` : `"${key.id}" in scope "${key.scope.slice(0, 100)}"`;
}

function describe({ field, stored, submitted }: IdentityDifference): string {
  return field === 'payload' ? 'payload differs' : `${field} is ${shown(stored)}, submitted ${shown(submitted)}`;
}

/** A value in the text of an error: short, and never a payload. */
export function shown(value: unknown): string {
  try {
    if (value instanceof Date) {
      return Number.isNaN(value.getTime()) ? 'an invalid Date' : value.toISOString();
    }
    if (Array.isArray(value)) {
      return `a list of ${value.length}`;
    }
    if (isPlain(value)) {
      return `an object with ${Object.keys(value).join(', ').slice(0, 100) || 'nothing'}`;
    }

    return typeof value === 'string' ? `'${value.slice(0, 100)}'` : String(value).slice(0, 100);
  } catch {
    // An object without a prototype, or one whose toString throws.
    return `a value of type ${typeof value}`;
  }
}

/** Its `String()` would say [object Object]. */
function isPlain(value: unknown): value is object {
  return Object.prototype.toString.call(value) === '[object Object]' && String(value) === '[object Object]';
}
