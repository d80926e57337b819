import { escapeInvisible } from '../input/invisible-characters.ts';
import type { JobKey } from './job-key.ts';

const brand = Symbol.for('mikro-orm-jobs.error');

/** The base class of all errors of this library. `code` is stable; the message may change between versions. */
export abstract class JobsError extends Error {
  abstract readonly code: string;

  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    // The build makes the names of the library's error classes literal, so that minifiers keep them.
    this.name = new.target.name;
    Object.defineProperty(this, brand, { value: true });
  }
}

/** Checks a registered symbol, so that the ESM and CommonJS copies of this package recognise each other's errors. */
export function isJobsError(error: unknown): error is JobsError {
  return typeof error === 'object' && error !== null && brand in error;
}

/** A submission (a request to enqueue a job) is invalid. Nothing was sent to the database. */
export class InvalidSubmissionError extends JobsError {
  readonly code = 'INVALID_SUBMISSION';
  readonly field: string;
  readonly rule: string;

  /** @param options `got` is the value to show in the message; `message` replaces the whole message */
  constructor(field: string, rule: string, options: ErrorOptions & { got?: unknown; message?: string } = {}) {
    const got = 'got' in options ? `, got ${shownWithType(options.got)}` : '';
    super(options.message ?? `Invalid submission: \`${field}\` must ${rule}${got}.`, options);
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

  /** @param options `advice` ends the message; `message` replaces the whole message */
  constructor(option: string, rule: string, value: unknown, options: { message?: string; advice?: string } = {}) {
    const advice = options.advice === undefined ? '' : ` ${options.advice}`;
    super(options.message ?? `Invalid option: \`${option}\` must ${rule}, got ${shownWithType(value)}.${advice}`);
    this.option = option;
    this.rule = rule;
    this.value = value;
  }
}

/** `stage()`, or another call that needs your transaction, was called without an open one. */
export class TransactionRequiredError extends JobsError {
  readonly code = 'TRANSACTION_REQUIRED';

  constructor(what: string, advice: string) {
    super(`${what} must be called in an explicit transaction: ${advice}`);
  }
}

/** A call that uses its own connection, such as `submit()`, was made inside a transaction of the same ORM. */
export class AmbientTransactionError extends JobsError {
  readonly code = 'AMBIENT_TRANSACTION';
  readonly operation: string;

  constructor(operation: string, advice: string) {
    super(
      `${operation} uses its own connection and was called inside a transaction. On SQLite it would wait for that ` +
        `transaction forever; on other databases it would not be part of it. ${advice}`,
    );
    this.operation = operation;
  }
}

/**
 * The transaction has already ended, so the write would have been auto-committed. Either another failure rolled it
 * back, for example in the same `Promise.all()`, or SQLite aborted it (as it may on a full disk) and your code caught
 * the error and continued. With MikroORM 6, only the commit fails in the second case. On MySQL and MariaDB, every
 * statement and the commit throw it after a caught deadlock, or after a call of this library failed in the database.
 */
export class TransactionEndedError extends JobsError {
  readonly code = 'TRANSACTION_ENDED';

  constructor(why: string, options?: ErrorOptions) {
    super(`This transaction has ended. ${why}`, options);
  }
}

/** The callback of `job.transactional()` or a step called `begin`, `commit` or `rollback`. Its writes are rolled back. */
export class TransactionControlError extends JobsError {
  readonly code = 'TRANSACTION_CONTROL';
  readonly call: string;

  constructor(call: string) {
    super(
      `${call} was called inside \`job.transactional()\` or a step, which commits or rolls back by itself: return to commit, throw to roll back.`,
    );
    this.call = call;
  }
}

/**
 * A transaction can't commit, because a nested transaction is still running after a wait of 60 s, or because the rollback
 * of a savepoint has undone a write of a parallel branch. A job that gets it fails permanently.
 */
export class SavepointConflictError extends JobsError {
  readonly code = 'SAVEPOINT_CONFLICT';

  constructor(subject: string, fate: 'undone' | 'running') {
    const causes = {
      undone: `the rollback of a nested transaction (savepoint) also undid ${subject}, written in parallel with it`,
      running: `${subject} is still running, as after a caught error of \`Promise.all()\``,
    };
    super(
      `The transaction can't commit: ${causes[fate]}. ` +
        'Await each nested `transactional()` before you do anything else in the transaction.',
    );
  }
}

/** The EntityManager isn't the one of the open transaction, or belongs to another ORM or another copy of MikroORM. */
export class EntityManagerMismatchError extends JobsError {
  readonly code = 'ENTITY_MANAGER_MISMATCH';

  constructor(explanation: string) {
    super(explanation);
  }
}

/** One difference between a stored job and a new submission with the same scope and id. Payloads are never shown. */
export interface IdentityDifference {
  readonly field: 'name' | 'version' | 'payload' | 'queue' | 'maxAttempts' | 'notBefore';
  readonly stored?: unknown;
  readonly submitted?: unknown;
}

/** A different job with this scope and id already exists, and is unchanged. Roll back your transaction. */
export class JobIdentityConflictError extends JobsError {
  readonly code = 'JOB_IDENTITY_CONFLICT';
  readonly key: JobKey;
  readonly differences: readonly IdentityDifference[];

  constructor(key: JobKey, differences: readonly IdentityDifference[]) {
    super(
      `Job ${describeKey(key)} already exists with a different request: ${differences.map(describe).join(', ')}. ` +
        'An `id` is taken for as long as its job is stored; for a reusable key, use `dedupe: { key }`.',
    );
    this.key = key;
    this.differences = differences;
  }
}

/** A parent (`after`) is neither stored nor in the same `stage()` or `submit()` call. No job of the call is stored. */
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
 * The attempt's row was deleted manually, so nothing was written. This is the `cause` of the `AttemptAbortedError` with
 * which `job.transactional()` rejects.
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

/** `job.transactional()` was called twice, or it or `job.once()` was called after the attempt had ended. */
export class AttemptSettledError extends JobsError {
  readonly code = 'ATTEMPT_SETTLED';
  readonly key: JobKey;
  readonly attempt: number;

  /** @param since what had already happened to the attempt, for example `'was settled'` */
  constructor(key: JobKey, attempt: number, operation: string, since: string, options?: ErrorOptions) {
    super(
      `${operation} was called after attempt ${attempt} of job ${describeKey(key)} ${since}. Await it inside the handler, ` +
        'and call `job.transactional()` only once, as the last step.',
      options,
    );
    this.key = key;
    this.attempt = attempt;
  }
}

/**
 * The attempt no longer owns its job, because its executor was declared dead and the attempt ended. The writes of
 * its transaction are rolled back. This is the `cause` of an `AttemptAbortedError` whose `why` is `lost`.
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

/** `jobEntities` are missing from the ORM's configuration. */
export class EntitiesNotRegisteredError extends JobsError {
  readonly code = 'ENTITIES_NOT_REGISTERED';
  readonly entities: readonly string[];

  /** @param list the only list that lacks them, which this process doesn't use */
  constructor(entities: readonly string[], list?: 'entities' | 'entitiesTs') {
    super(
      list
        ? `\`${list}\` in the ORM's configuration lacks the job entities, so a migration generated from it would drop their tables. Add \`...jobEntities\` (from 'mikro-orm-jobs') to it.`
        : `The ORM doesn't know ${entities.join(', ')}: add \`...jobEntities\` (from 'mikro-orm-jobs') to \`entities\` in its configuration, and to \`entitiesTs\` if that is set.`,
    );
    this.entities = entities;
  }
}

/** The database lacks the library's tables or columns, or privileges that an executor or outbox relay needs. */
export class SchemaMissingError extends JobsError {
  readonly code = 'SCHEMA_MISSING';

  /**
   * @param options for the message: the `missing` tables and columns, the missing `grants`, or the tables' `defects`, and
   *   the schema or database that was `searched`
   */
  constructor(
    options: ErrorOptions &
      Partial<Record<'missing' | 'grants' | 'defects', readonly string[]>> & { searched?: string } = {},
  ) {
    const { missing, grants, defects, searched } = options;
    const place = searched === undefined ? '' : ` in ${searched}`;
    super(
      defects !== undefined
        ? `The tables of mikro-orm-jobs${place} have unsupported settings: ${defects.join('; ')}. ` +
            '`npx mikro-orm-jobs doctor` prints the statements that fix them.'
        : grants !== undefined
          ? `The database role lacks privileges on the tables of mikro-orm-jobs${place}. Grant it ${grants.join('; ')}.`
          : `The tables of mikro-orm-jobs are missing or outdated${place}${missing ? ` (not found: ${missing.join(', ')})` : ''}. ` +
            "If they are elsewhere, correct the ORM's `schema` or `dbName`. " +
            'Otherwise create them with `npx mikro-orm migration:create` and ' +
            '`npx mikro-orm migration:up`, or run the shipped `jobMigrations`: see docs/tables.md in the package. If ' +
            '`migration:create` finds no changes, `entitiesTs` in the configuration lacks `...jobEntities`.',
      options,
    );
  }
}

/** The library doesn't support this driver. */
export class UnsupportedDriverError extends JobsError {
  readonly code = 'UNSUPPORTED_DRIVER';
  readonly driver: string;

  constructor(driver: string) {
    super(`mikro-orm-jobs supports MikroORM's PostgreSQL, MySQL, MariaDB and SQLite drivers, not ${driver}.`);
    this.driver = driver;
  }
}

/** A package or a broker is older than the library supports. */
export class UnsupportedVersionError extends JobsError {
  readonly code = 'UNSUPPORTED_VERSION';
  /** What has to be upgraded, such as `MikroORM`. */
  readonly component: string;
  /** Its version, or a range if it doesn't report one. */
  readonly found: string;
  readonly required: string;

  /** @param remedy whole sentences */
  constructor(component: string, found: string, required: string, remedy: string) {
    super(`mikro-orm-jobs requires ${component} ${required}, but found ${found}. ${remedy}`);
    this.component = component;
    this.found = found;
    this.required = required;
  }
}

/** No connection became available within `connectionTimeout`. Nothing was written, so the call can be retried. */
export class ConnectionTimeoutError extends JobsError {
  readonly code = 'CONNECTION_TIMEOUT';

  /** @param options `reason` replaces the usual causes and their advice in the message; it consists of whole sentences */
  constructor(operation: string, options?: ErrorOptions & { reason?: string }) {
    const reason =
      options?.reason ??
      "Usually the pool is busy, or the database isn't responding. If an open `em.begin()` holds the only " +
        'connection, use that transaction (`stage()`), or make the call after it ends.';
    super(
      `${operation} timed out waiting for a connection. ${reason} Nothing was written, and the call can be retried.`,
      options,
    );
  }
}

/** `runUntilIdle()` gave up waiting for the database. `cause` is the error of the last claim, if that failed. */
export class ExecutorStalledError extends JobsError {
  readonly code = 'EXECUTOR_STALLED';

  constructor(options?: ErrorOptions) {
    super(
      "`runUntilIdle()` stopped because it couldn't claim a job or store an outcome for a minute. Check the database " +
        "and the executor's log. The remaining jobs are left to the next run.",
      options,
    );
  }
}

/** The database skipped the insert although no conflicting row exists, usually because of a trigger or rule. */
export class InsertRefusedError extends JobsError {
  readonly code = 'INSERT_REFUSED';
  readonly key: JobKey;

  constructor(key: JobKey) {
    super(
      `The database silently skipped the insert of job ${describeKey(key)}. Check for a trigger or rule on its table.`,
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

/** The database server is too old, or a setting of the server or the driver is unsafe. Nothing was written. */
export class UnsupportedDatabaseError extends JobsError {
  readonly code = 'UNSUPPORTED_DATABASE';
  /** What to change, such as `version` or `autocommit`. */
  readonly setting: string;

  constructor(setting: string, found: string, fix: string) {
    super(`mikro-orm-jobs doesn't support ${found}. ${fix}`);
    this.setting = setting;
  }
}

/** Formats a value for an error message. The output is short, and omits the contents of objects such as payloads. */
export function shown(value: unknown): string {
  try {
    if (value instanceof Date) {
      return Number.isNaN(value.getTime()) ? 'an invalid Date' : value.toISOString();
    }
    if (Array.isArray(value)) {
      return `an array of length ${value.length}`;
    }
    if (isPlain(value)) {
      const keys = Object.keys(value).join(', ').slice(0, 100);
      return keys === '' ? 'an empty object' : `an object with keys ${keys}`;
    }

    return typeof value === 'string' ? `'${escapeInvisible(value.slice(0, 100))}'` : String(value).slice(0, 100);
  } catch {
    // An object without a prototype, or one whose toString throws.
    return `a value of type ${typeof value}`;
  }
}

/** A number or boolean from an environment variable is a string, which its quotes alone don't make obvious. */
function shownWithType(value: unknown): string {
  const isLookalike = typeof value === 'string' && /^(-?\d+(\.\d+)?|true|false|null)$/.test(value.trim());
  return isLookalike ? `${shown(value)} (a string)` : shown(value);
}

/** Whether `String(value)` would return only `[object Object]`. */
function isPlain(value: unknown): value is object {
  return Object.prototype.toString.call(value) === '[object Object]' && String(value) === '[object Object]';
}
