import {
  ConnectionTimeoutError,
  InvalidOptionError,
  InvalidSubmissionError,
  JobsError,
  SchemaMissingError,
  UnsupportedDatabaseError,
} from '../index.ts';
import { CliError, exitCodes, type ExitCode } from './cli-error.ts';
import { databaseErrorMessage } from './orm/database-error-message.ts';
import type { Printer } from './output/printer.ts';
import { styled } from './output/span.ts';

/** Prints an error and returns its exit code. */
export function printError(error: unknown, stderr: Printer, isJson: boolean): ExitCode {
  const { code, message, exitCode } = describe(error);
  if (isJson) {
    stderr.json({ error: { code, message } });
    return exitCode;
  }

  const [first = '', ...others] = message.split('\n');
  stderr.line(styled('red', '✗ '), first);
  others.forEach(line => stderr.line('  ', line));

  return exitCode;
}

function describe(error: unknown): Pick<CliError, 'code' | 'message' | 'exitCode'> {
  if (error instanceof CliError) {
    return error;
  }
  if (error instanceof JobsError) {
    return { code: error.code, message: error.message, exitCode: exitCodeOf(error) };
  }

  const isLost = error instanceof Error && /Connection/.test(error.name);
  return {
    code: isLost ? 'NO_DATABASE' : 'FAILED',
    message: databaseErrorMessage(error),
    exitCode: isLost ? exitCodes.unreachable : exitCodes.problemFound,
  };
}

function exitCodeOf(error: JobsError): ExitCode {
  if ([SchemaMissingError, ConnectionTimeoutError, UnsupportedDatabaseError].some(type => error instanceof type)) {
    return exitCodes.unreachable;
  }

  return error instanceof InvalidOptionError || error instanceof InvalidSubmissionError
    ? exitCodes.refused
    : exitCodes.problemFound;
}
