/**
 * `problemFound`: the command found a problem, or couldn't change a job. `refused`: a usage error or a missing
 * confirmation; nothing was changed. `unreachable`: no configuration, no database or no tables.
 */
export const exitCodes = { ok: 0, problemFound: 1, refused: 2, unreachable: 3 } as const;
export type ExitCode = (typeof exitCodes)[keyof typeof exitCodes];

/** Ends a command with a human-readable message and a machine-readable `code`. */
export class CliError extends Error {
  readonly code: string;
  readonly exitCode: ExitCode;

  constructor(code: string, exitCode: ExitCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'CliError';
    this.code = code;
    this.exitCode = exitCode;
  }
}

export function usageError(message: string): CliError {
  return new CliError('WRONG_USE', exitCodes.refused, message);
}
