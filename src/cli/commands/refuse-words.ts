import { wrongUse } from '../cli-error.ts';
import type { Call } from './command.ts';

/** Rejects extra positional arguments. Ignoring one would make the command do more than intended. @throws CliError */
export function refuseWords({ words }: Pick<Call, 'words'>, advice = ''): void {
  if (words.length > 0) {
    throw wrongUse(`Unexpected argument "${words[0]}". ${advice}`.trim());
  }
}

/** Returns the only positional argument. @throws CliError */
export function theWord({ words }: Pick<Call, 'words'>, what: string): string {
  const [word, ...others] = words;
  if (word === undefined) {
    throw wrongUse(`Missing argument: ${what}.`);
  }
  refuseWords({ words: others }, `This command takes one ${what}.`);

  return word;
}
