import { CliError, exitCodes } from '../cli-error.ts';

export function noConfiguration(message: string, cause?: unknown): CliError {
  return new CliError('NO_CONFIGURATION', exitCodes.unreachable, message, { cause });
}

/** @param paths the paths that were searched */
export function configurationNotFound(paths: readonly string[], hint = ''): CliError {
  return noConfiguration(
    `No MikroORM configuration found. Searched for ${paths.join(', ')}.\n` +
      `Run the command in your application's directory, or add --config FILE${hint === '' ? '' : `\n${hint}`}`,
  );
}
