import { CliError, exitCodes } from '../cli-error.ts';

export function noConfiguration(message: string, cause?: unknown): CliError {
  return new CliError('NO_CONFIGURATION', exitCodes.unreachable, message, { cause });
}

/** @param places the paths that were searched */
export function nothingFound(places: readonly string[], more = ''): CliError {
  return noConfiguration(
    `No MikroORM configuration found. Searched for ${places.join(', ')}.\n` +
      `Run the command in your application's directory, or add --config FILE${more === '' ? '' : `\n${more}`}`,
  );
}
