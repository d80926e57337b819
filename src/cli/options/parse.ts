import { parseArgs } from 'node:util';
import { usageError } from '../cli-error.ts';
import type { Command } from '../commands/command.ts';
import { closest } from './closest.ts';
import { commonOptions, OptionValues, type Options } from './option.ts';
import { commandSuggestions } from './command-suggestions.ts';

export interface Parsed {
  /** Null if no command was given, as in a bare `--help`. */
  readonly command: Command | null;
  /** The positional arguments after the command name. */
  readonly args: readonly string[];
  readonly values: OptionValues;
}

/** @throws CliError for an unknown command or option, with a suggestion */
export function parse(argv: readonly string[], commands: readonly Command[]): Parsed {
  const known: Options = Object.assign({}, commonOptions, ...commands.map(({ options }) => options)) as Options;
  const { tokens } = parseArgs({
    args: [...argv],
    strict: false,
    allowPositionals: true,
    tokens: true,
    options: Object.fromEntries(
      Object.entries(known).map(([name, { value }]) => [name, { type: value === undefined ? 'boolean' : 'string' }]),
    ),
  });
  const args = tokens.flatMap(token => (token.kind === 'positional' ? [token.value] : []));
  const command = commandOf(args, commands);
  const accepted = command === null ? commonOptions : { ...commonOptions, ...command.options };

  const values = new Map<string, string[]>();
  for (const token of tokens) {
    if (token.kind === 'option') {
      const { name, rawName, value, inlineValue } = token;
      checkOption({ name, rawName, value, isInline: inlineValue === true }, accepted, command);
      values.set(name, [...(values.get(name) ?? []), value ?? '']);
    }
  }

  return { command, args: args.slice(command?.name.split(' ').length ?? 0), values: new OptionValues(values) };
}

/** Picks the longest matching name: `recurring pause` before `recurring`. */
function commandOf(args: readonly string[], commands: readonly Command[]): Command | null {
  const [first, second] = args;
  if (first === undefined) {
    return null;
  }
  const named = (name: string) => commands.find(command => command.name === name);
  const found = named(`${first} ${second}`) ?? named(first);
  if (found !== undefined) {
    return found;
  }

  const names = commands.map(({ name }) => name);
  const suggestion = commandSuggestions[first] ?? closest(first, names);
  throw usageError(
    `Unknown command \`${first}\`.${suggestion === undefined ? ' Run `--help` to list the commands.' : ` Did you mean \`${suggestion}\`?`}`,
  );
}

interface OptionToken {
  readonly name: string;
  readonly rawName: string;
  readonly value: string | undefined;
  readonly isInline: boolean;
}

function checkOption(
  { name, rawName, value, isInline }: OptionToken,
  accepted: Options,
  command: Command | null,
): void {
  const option = Object.hasOwn(accepted, name) && rawName.startsWith('--') ? accepted[name] : undefined;
  if (option === undefined) {
    const suggestion = closest(name, Object.keys(accepted));
    throw usageError(
      `Unknown option ${rawName}${command === null ? '' : ` for \`${command.name}\``}.` +
        (suggestion === undefined ? '' : ` Did you mean --${suggestion}?`),
    );
  }
  if (option.value === undefined && value !== undefined) {
    throw usageError(`${rawName} takes no value.`);
  }
  if (option.value !== undefined && (value === undefined || (!isInline && value.startsWith('--')))) {
    throw usageError(`${rawName} requires a value: ${rawName} ${option.value}`);
  }
}
