import {
  ConstraintViolationException,
  InvalidFieldNameException,
  LockWaitTimeoutException,
  TableNotFoundException,
  UniqueConstraintViolationException,
} from '@mikro-orm/core';

const serializationFailureCode = '40001';
const deadlockCode = '40P01';
const uniqueViolationCode = '23505';
const lockNotAvailableCode = '55P03';
const readOnlyCode = '25006';
const cancelledCode = '57014';
const missingTableCode = '42P01';
const missingColumnCode = '42703';

/** Whether the database itself asks for the same transaction again. */
export function isTransient(error: unknown): boolean {
  const code = codeOf(error);
  return code === serializationFailureCode || code === deadlockCode || /^SQLITE_(BUSY|LOCKED)(_|$)/.test(code);
}

/** Whether a SQLite transaction can never write, because another connection has committed since it first read. */
export function isStaleSnapshot(error: unknown): boolean {
  return codeOf(error) === 'SQLITE_BUSY_SNAPSHOT';
}

/** Whether a row with this key is there already. */
export function isUniqueViolation(error: unknown): boolean {
  const code = codeOf(error);
  return code === uniqueViolationCode || /^SQLITE_CONSTRAINT(_PRIMARYKEY|_UNIQUE)?$/.test(code);
}

/** Whether a table of ours, or a column of one, is not there. */
export function isSchemaMissing(error: unknown): boolean {
  const code = codeOf(error);
  return (
    code === missingTableCode ||
    code === missingColumnCode ||
    (code === 'SQLITE_ERROR' && /no such (table|column)|has no column named/.test(String((error as Error).message)))
  );
}

/** Whether it would have written where nothing may be written. */
export function isReadOnly(error: unknown): boolean {
  return codeOf(error) === readOnlyCode;
}

/** Whether the server ended a statement that took too long, or that somebody cancelled. */
export function isCancelledStatement(error: unknown): boolean {
  return codeOf(error) === cancelledCode;
}

/** Whether a statement waited in vain for rows that another transaction has locked. */
export function isLockTimeout(error: unknown): boolean {
  return codeOf(error) === lockNotAvailableCode;
}

/**
 * Whether the database itself refused the statement, so that nothing of it was written: any SQLSTATE but those that tell of a lost
 * connection, of spent resources or of a failure of the server. The system's codes (EPIPE) look alike but begin with an E.
 */
export function isRefusal(error: unknown): boolean {
  const code = codeOf(error);
  return /^(?!E|08|53|57|58|XX)[0-9A-Z]{5}$/.test(code) || /^SQLITE_(CONSTRAINT|TOOBIG|MISMATCH)/.test(code);
}

/** Whether a constraint or a trigger refused a row, so that the same statement may succeed for other rows. */
export function isRowRefused(error: unknown): boolean {
  return /^(23|P0|SQLITE_CONSTRAINT)/.test(codeOf(error));
}

/** Whether PostgreSQL can't store a value, for example a character that the database's encoding lacks. */
export function isDataException(error: unknown): boolean {
  return codeOf(error).startsWith('22');
}

/** MikroORM 6: knex gave up waiting for its pool. Its driver makes another error of it, with the same message. */
export function isPoolTimeout(error: unknown): boolean {
  return error instanceof Error && error.message.startsWith('Knex: Timeout acquiring a connection');
}

/**
 * Whether a prepared statement was refused as such: gone from the connection, or there already (a pooler in transaction mode), or of
 * a result that a migration changed.
 */
export function isPreparedRefused(error: unknown): boolean {
  const code = codeOf(error);
  return (
    code === '26000' || code === '42P05' || (code === '0A000' && /cached plan/.test(String((error as Error).message)))
  );
}

/** PostgreSQL's SQLSTATE or the name of SQLite's result, whatever the driver makes of them; '' for all else. */
function codeOf(error: unknown): string {
  const { code, errcode } = (error ?? {}) as { readonly code?: unknown; readonly errcode?: unknown };
  if (typeof errcode === 'number') {
    return resultName(errcode);
  }
  if (typeof code === 'string' && /^(SQLITE_\w+|[0-9A-Z]{5})$/.test(code)) {
    return code;
  }

  // A driver that gives neither: MikroORM tells by the message.
  return byException.find(([Exception]) => error instanceof Exception)?.[1] ?? '';
}

/** SQLite's results that we look at, by the numbers that node:sqlite gives; what is more exact is in the bits above. */
const resultNames: Readonly<Record<number, string>> = {
  1: 'SQLITE_ERROR',
  5: 'SQLITE_BUSY',
  6: 'SQLITE_LOCKED',
  18: 'SQLITE_TOOBIG',
  19: 'SQLITE_CONSTRAINT',
  20: 'SQLITE_MISMATCH',
  517: 'SQLITE_BUSY_SNAPSHOT',
  1555: 'SQLITE_CONSTRAINT_PRIMARYKEY',
  2067: 'SQLITE_CONSTRAINT_UNIQUE',
};

function resultName(errcode: number): string {
  return resultNames[errcode] ?? `${resultNames[errcode & 0xff] ?? 'SQLITE'}_${errcode}`;
}

const byException = [
  [LockWaitTimeoutException, 'SQLITE_BUSY'],
  [UniqueConstraintViolationException, 'SQLITE_CONSTRAINT_UNIQUE'],
  [ConstraintViolationException, 'SQLITE_CONSTRAINT_OTHER'],
  [TableNotFoundException, 'SQLITE_ERROR'],
  [InvalidFieldNameException, 'SQLITE_ERROR'],
] as const;
