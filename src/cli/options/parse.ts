import { parseArgs } from 'node:util';
import { wrongUse } from '../cli-error.ts';
import type { Command } from '../commands/command.ts';
import { closest } from './closest.ts';
import { commonOptions, Given, type Options } from './option.ts';
import { saidByOthers } from './said-by-others.ts';

export interface Parsed {
  /** Null if no command was given, as in a bare `--help`. */
  readonly command: Command | null;
  /** The positional arguments after the command name. */
  readonly words: readonly string[];
  readonly given: Given;
}

/** @throws CliError for an unknown command or option, with a suggestion */
export function parse(args: readonly string[], commands: readonly Command[]): Parsed {
  const known: Options = Object.assign({}, commonOptions, ...commands.map(({ options }) => options)) as Options;
  const { tokens } = parseArgs({
    args: [...args],
    strict: false,
    allowPositionals: true,
    tokens: true,
    options: Object.fromEntries(
      Object.entries(known).map(([name, { value }]) => [name, { type: value === undefined ? 'boolean' : 'string' }]),
    ),
  });
  const words = tokens.flatMap(token => (token.kind === 'positional' ? [token.value] : []));
  const command = commandOf(words, commands);
  const taken = command === null ? commonOptions : { ...commonOptions, ...command.options };

  const values = new Map<string, string[]>();
  for (const token of tokens) {
    if (token.kind === 'option') {
      const { name, rawName, value, inlineValue } = token;
      checkOption({ name, rawName, value, isInline: inlineValue === true }, taken, command);
      values.set(name, [...(values.get(name) ?? []), value ?? '']);
    }
  }

  return { command, words: words.slice(command?.name.split(' ').length ?? 0), given: new Given(values) };
}

/** Picks the longest matching name: `recurring pause` before `recurring`. */
function commandOf(words: readonly string[], commands: readonly Command[]): Command | null {
  const [first, second] = words;
  if (first === undefined) {
    return null;
  }
  const named = (name: string) => commands.find(command => command.name === name);
  const found = named(`${first} ${second}`) ?? named(first);
  if (found !== undefined) {
    return found;
  }

  const names = commands.map(({ name }) => name);
  const meant = saidByOthers[first] ?? closest(first, names);
  throw wrongUse(
    `Unknown command \`${first}\`.${meant === undefined ? ' Run `--help` to list the commands.' : ` Did you mean \`${meant}\`?`}`,
  );
}

interface Typed {
  readonly name: string;
  readonly rawName: string;
  readonly value: string | undefined;
  readonly isInline: boolean;
}

function checkOption({ name, rawName, value, isInline }: Typed, taken: Options, command: Command | null): void {
  const option = Object.hasOwn(taken, name) && rawName.startsWith('--') ? taken[name] : undefined;
  if (option === undefined) {
    const meant = closest(name, Object.keys(taken));
    throw wrongUse(
      `Unknown option ${rawName}${command === null ? '' : ` for \`${command.name}\``}.` +
        (meant === undefined ? '' : ` Did you mean --${meant}?`),
    );
  }
  if (option.value === undefined && value !== undefined) {
    throw wrongUse(`${rawName} takes no value.`);
  }
  if (option.value !== undefined && (value === undefined || (!isInline && value.startsWith('--')))) {
    throw wrongUse(`${rawName} requires a value: ${rawName} ${option.value}`);
  }
}
