import type { ShownJobs } from '../../admin/operator/shown/shown-to.ts';
import type { Dashboard } from '../../dashboard/index.ts';
import { usageError, type ExitCode } from '../cli-error.ts';
import type { Options, OptionValues } from '../options/option.ts';
import type { Connected } from '../orm/connect.ts';
import type { Printer } from '../output/printer.ts';
import type { Terminal } from '../terminal.ts';
import type { Actions } from './actions.ts';

/** A CLI command: its arguments, its text for `--help` and the docs, and its implementation. */
export interface Command {
  /** One word, or two: `recurring pause`. */
  readonly name: string;
  /** The positional arguments in the usage line, such as `ID…`. */
  readonly args?: string;
  readonly summary: string;
  readonly options: Options;
  /** Sample command lines for `--help`, without the leading `npx mikro-orm-jobs`. */
  readonly examples: readonly string[];
  /** Whether the command only reads. If so, it gets a read-only connection. */
  readonly isReadOnly: boolean;
  readonly run: (invocation: Invocation) => Promise<ExitCode>;
}

/** What a command's `run` receives: its parsed arguments, the open database connection and the output streams. */
export interface Invocation extends Omit<Connected, 'jobs' | 'close'> {
  readonly jobs: Actions;
  /** The only way to read jobs and messages, so that a command masks as the dashboard does. */
  readonly shown: ShownJobs;
  readonly args: readonly string[];
  readonly values: OptionValues;
  readonly terminal: Terminal;
  /** The command's output (stdout). */
  readonly stdout: Printer;
  /** Prompts and progress (stderr). */
  readonly stderr: Printer;
  readonly isJson: boolean;
  /** Opens a writable connection to the same database, for a command that may need one. It is closed automatically. */
  readonly connectWritable: () => Promise<Omit<Connected, 'jobs' | 'close'>>;
  /** Creates a dashboard for the same database, which applies `shownTo()` itself. */
  readonly openDashboard: (options: { readonly title: string; readonly isWritable: boolean }) => Promise<Dashboard>;
}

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
