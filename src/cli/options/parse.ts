import { parseArgs } from 'node:util';
import { parseTime } from '../../core/input/parse-time.ts';
import { usageError } from '../cli-error.ts';
import type { Command } from '../commands/command.ts';
import { commonOptions, OptionValues, type Option, type Options } from './option.ts';

export interface Parsed {
  /** Null if no command was given, as in a bare `--help`. */
  readonly command: Command | null;
  /** The positional arguments after the command name. */
  readonly args: readonly string[];
  readonly values: OptionValues;
  /** One line for each option that has lost a value to a later one. */
  readonly warnings: readonly string[];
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
  // A script that passes on a masked subject or key would select nothing, or send the placeholder, and still succeed.
  const masked = argv.find(arg => arg.includes('‹hidden'));
  if (masked !== undefined) {
    throw usageError(`"${masked}" has a masked value. Pass the stored one, which \`jobs.admin\` returns.`);
  }

  const args = tokens.flatMap(token => (token.kind === 'positional' ? [token.value] : []));
  const command = commandOf(args, commands);
  const accepted = command === null ? commonOptions : { ...commonOptions, ...command.options };

  const values = new Map<string, string[]>();
  for (const [index, token] of tokens.entries()) {
    if (token.kind === 'option') {
      const { name, rawName, value, inlineValue } = token;
      checkOption({ name, rawName, value, isInline: inlineValue === true }, accepted, command);
      if (accepted[name]!.value === 'TIME') {
        const rest = tokens.slice(index + 1).map(next => (next.kind === 'positional' ? next.value : null));
        rejectSplitTime(name, [value!, ...(rest.slice(0, [...rest, null].indexOf(null)) as string[])]);
      }
      values.set(name, [...(values.get(name) ?? []), value ?? '']);
    }
  }

  return {
    command,
    args: args.slice(command?.name.split(' ').length ?? 0),
    values: new OptionValues(values),
    warnings: [...values].flatMap(([name, given]) => repetitionWarnings(name, accepted[name]!, given)),
  };
}

/**
 * Without quotes, `--at tomorrow 9am` would mean midnight, and `9am` would be taken for a job ID. Suggests the longest
 * run of words that is a time, because a shorter one may be another time: `9:30` instead of `9:30 pm`.
 */
function rejectSplitTime(name: string, words: readonly string[]): void {
  // A script may pass thousands of IDs, and no time has more words.
  const runs = words.slice(1, 8).map((_, index) => words.slice(0, index + 2).join(' '));
  const time = runs.findLast(run => 'at' in parseTime(run, { now: 0, role: 'before', timeZone: 'UTC' }));
  if (time !== undefined || words[1] === 'at') {
    throw usageError(`Put a time with spaces in quotes: --${name} "${time ?? `${runs[0]} …`}"`);
  }
}

/** A repeated option is no error, because a script may override a default that way. */
function repetitionWarnings(name: string, { isList, value }: Option, given: readonly string[]): string[] {
  const distinct = [...new Set(given)];
  if (value === 'KEY=VALUE') {
    const keys = new Set(distinct.map(entry => entry.split('=')[0]));
    return keys.size < distinct.length ? [`--${name} takes one value per key, so only the last one is used.`] : [];
  }

  return !isList && distinct.length > 1 ? [`--${name} takes one value, so only the last one is used.`] : [];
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

  if (first === 'resurrect') {
    throw usageError('`resurrect` was removed. Use `retry --attempts new`, which takes the same options.');
  }

  const names = commands.map(({ name }) => name);
  const suggestion = Object.hasOwn(commandSuggestions, first) ? commandSuggestions[first] : closest(first, names);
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
    if (name === 'children') {
      throw usageError('--children was removed, because it is the default. Its opposite is --alone.');
    }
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

/** Maps the command names of other tools to ours, for "Did you mean" suggestions. */
const commandSuggestions: Readonly<Record<string, string>> = {
  copy: 'run-again',
  clone: 'run-again',
  rerun: 'run-again',
  're-run': 'run-again',
  requeue: 'retry',
  restart: 'retry',
  replay: 'retry',
  complete: 'mark-succeeded',
  finish: 'mark-succeeded',
  succeed: 'mark-succeeded',
  delete: 'purge',
  remove: 'purge',
  rm: 'purge',
  clean: 'purge',
  clear: 'purge',
  stop: 'cancel',
  kill: 'cancel',
  abort: 'cancel',
  discard: 'cancel',
  delay: 'reschedule',
  postpone: 'reschedule',
  promote: 'run-now',
  ls: 'list',
  jobs: 'list',
  failed: 'list --state failed',
  dead: 'list --state failed',
  get: 'show',
  info: 'show',
  inspect: 'show',
  why: 'show',
  search: 'find',
  grep: 'find',
  unpause: 'resume',
  continue: 'resume',
  health: 'status',
  stats: 'status',
  log: 'tail',
  logs: 'tail',
  watch: 'tail',
  follow: 'tail',
  check: 'doctor',
  ui: 'dashboard',
  web: 'dashboard',
  studio: 'dashboard',
  cron: 'recurring',
  schedule: 'recurring',
  schedules: 'recurring',
  outbox: 'messages',
  inbox: 'messages',
  concurrency: 'limit',
  queue: 'queues',
  keys: 'limits',
  'rate-limit': 'limits set',
  throttle: 'limits set',
};

/** The name that was probably meant, or undefined if none is similar. */
export function closest(typed: string, names: readonly string[]): string | undefined {
  const [best] = names
    .map(name => ({ name, edits: editsBetween(typed.toLowerCase(), name.toLowerCase()) }))
    .sort((a, b) => a.edits - b.edits);

  // A transposition counts as two edits.
  const maxEdits = typed.length < 5 ? 1 : Math.max(2, Math.floor(typed.length / 3));

  return best !== undefined && best.edits <= maxEdits ? best.name : undefined;
}

function editsBetween(typed: string, name: string): number {
  return name.startsWith(typed) && typed.length > 2 ? 0 : editDistance(typed, name);
}

/** The Levenshtein distance. */
function editDistance(a: string, b: string): number {
  let previous = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let row = 1; row <= a.length; row++) {
    const current = [row];
    for (let column = 1; column <= b.length; column++) {
      const replaced = previous[column - 1]! + (a[row - 1] === b[column - 1] ? 0 : 1);
      current.push(Math.min(replaced, previous[column]! + 1, current[column - 1]! + 1));
    }
    previous = current;
  }

  return previous[b.length]!;
}
