import { DriverException, ValidationError } from '@mikro-orm/core';

const maxLength = 200;

/** The error's class name, as a low-cardinality attribute. */
export function errorClassOf(error: unknown): string {
  try {
    const { name } = error as Error;
    return typeof name === 'string' && name !== '' ? name.slice(0, maxLength) : typeof error;
  } catch {
    // The error is null or undefined, or has a getter that throws.
    return 'Error';
  }
}

/**
 * Summarizes an error as its class and the first line of its message. MikroORM and database errors get their class and
 * code instead, because their messages contain row values.
 */
export function errorSummary(error: unknown): string {
  const name = errorClassOf(error);
  try {
    const { message, code } = error as { readonly message?: unknown; readonly code?: unknown };
    if (isDatabaseError(error, code)) {
      return typeof code === 'string' ? `${name} ${code}` : name;
    }

    const [line = ''] = String(message).split('\n', 1);
    return message === undefined || line === '' ? name : `${name}: ${line}`.slice(0, maxLength).toWellFormed();
  } catch {
    return name;
  }
}

/** Extracts the class name from an error that is only available as a string. */
export function errorClassIn(errorText: string | null): string | undefined {
  return /^[\w$.]{1,200}(?=:)/.exec(errorText ?? '')?.[0];
}

/** Native driver errors have a SQLSTATE or a SQLite result code. */
function isDatabaseError(error: unknown, code: unknown): boolean {
  return (
    error instanceof DriverException ||
    error instanceof ValidationError ||
    (typeof code === 'string' && (/^(SQLITE_\w+|ERR_SQLITE_ERROR)$/.test(code) || isSqlState(error, code)))
  );
}

/**
 * Node's codes such as `EPIPE` look like a SQLSTATE. A SQLSTATE starts with E only if it is user-defined, and then the
 * error has PostgreSQL's `severity` field, which Node's errors lack.
 */
function isSqlState(error: unknown, code: string): boolean {
  return /^[0-9A-Z]{5}$/.test(code) && (!code.startsWith('E') || 'severity' in (error as object));
}
