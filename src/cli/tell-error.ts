import {
  ConnectionTimeoutError,
  InvalidOptionError,
  InvalidSubmissionError,
  JobsError,
  SchemaMissingError,
} from '../index.ts';
import { CliError, exitCodes, type ExitCode } from './cli-error.ts';
import { reasonOf } from './orm/reason-of.ts';
import type { Screen } from './screen/screen.ts';
import { styled } from './screen/span.ts';

/** Prints an error and returns its exit code. */
export function tellError(error: unknown, notes: Screen, isJson: boolean): ExitCode {
  const { code, message, exitCode } = describe(error);
  if (isJson) {
    notes.json({ error: { code, message } });
    return exitCode;
  }

  const [first = '', ...others] = message.split('\n');
  notes.line(styled('red', '✗ '), first);
  others.forEach(line => notes.line('  ', line));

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
    message: reasonOf(error),
    exitCode: isLost ? exitCodes.unreachable : exitCodes.needsYou,
  };
}

function exitCodeOf(error: JobsError): ExitCode {
  if (error instanceof SchemaMissingError || error instanceof ConnectionTimeoutError) {
    return exitCodes.unreachable;
  }

  return error instanceof InvalidOptionError || error instanceof InvalidSubmissionError
    ? exitCodes.refused
    : exitCodes.needsYou;
}
