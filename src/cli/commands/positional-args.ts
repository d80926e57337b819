import { usageError } from '../cli-error.ts';
import type { Invocation } from './command.ts';

/** Rejects extra positional arguments. Ignoring one would make the command do more than intended. @throws CliError */
export function rejectExtraArgs({ args }: Pick<Invocation, 'args'>, advice = ''): void {
  if (args.length > 0) {
    throw usageError(`Unexpected argument "${args[0]}". ${advice}`.trim());
  }
}

/** Returns the only positional argument. @throws CliError */
export function singleArg({ args }: Pick<Invocation, 'args'>, what: string): string {
  const [word, ...others] = args;
  if (word === undefined) {
    throw usageError(`Missing argument: ${what}.`);
  }
  rejectExtraArgs({ args: others }, `This command takes one ${what}.`);

  return word;
}
