import { shownTo, type Reader } from '../admin/operator/shown/shown-to.ts';
import {
  ConnectionTimeoutError,
  InvalidOptionError,
  InvalidSubmissionError,
  JobsError,
  SchemaMissingError,
  UnsupportedDatabaseError,
  type Logger,
} from '../index.ts';
import { CliError, exitCodes, type ExitCode } from './cli-error.ts';
import type { Command } from './commands/command.ts';
import { commands } from './commands/index.ts';
import { commonOptions } from './options/option.ts';
import { parse, type Parsed } from './options/parse.ts';
import type { Connect, Connected } from './orm/connect.ts';
import { databaseErrorMessage } from './orm/database-error-message.ts';
import { Printer } from './output/printer.ts';
import { styled } from './output/span.ts';
import type { Terminal } from './terminal.ts';
import { packageVersion } from './version.ts';

/** Runs a command line and returns its exit code. Never rejects. */
export async function run(argv: readonly string[], terminal: Terminal, connect: Connect): Promise<ExitCode> {
  const stdout = new Printer(terminal.out);
  const stderr = new Printer(terminal.err);

  try {
    if (argv.length === 1 && ['--version', '-v'].includes(argv[0]!)) {
      stdout.line(packageVersion());
      return exitCodes.ok;
    }
    // After `--`, `-h` is an argument, such as a limit key.
    const parsed = parse(
      argv.map((arg, index) => (arg === '-h' && !argv.slice(0, index).includes('--') ? '--help' : arg)),
      commands,
    );
    const { command, values, warnings } = parsed;
    if (command === null || values.has('help')) {
      stdout.text(command === null ? overview(commands) : helpFor(command));
      return exitCodes.ok;
    }

    // Scripts parse the stderr of a `--json` command that fails, so there the warnings wait until it has returned.
    const warn = () => warnings.forEach(warning => stderr.line(styled('yellow', '! '), warning));
    if (!values.has('json')) warn();
    const exitCode = await runCommand({ ...parsed, command }, terminal, connect, { stdout, stderr });
    if (values.has('json')) warn();

    return exitCode;
  } catch (error) {
    return printError(error, stderr, argv.includes('--json'));
  }
}

/** Whoever can run the CLI has the database's credentials, so masks only keep secrets out of terminals and logs. */
const reader: Reader = {
  redact: 'secrets',
  scopes: 'all',
  mayReadPayloads: true,
  mayReadMessages: true,
  readsWhole: true,
};

async function runCommand(
  { command, args, values }: Parsed & { readonly command: Command },
  terminal: Terminal,
  connect: Connect,
  printers: { readonly stdout: Printer; readonly stderr: Printer },
): Promise<ExitCode> {
  const opened: Connected[] = [];
  const open = async (isReadOnly: boolean) => {
    const selector = { config: values.text('config'), context: values.text('context') };
    const connected = await connect({ ...selector, isReadOnly, logger: loggerOf(printers.stderr) });
    opened.push(connected);
    checkDatabaseName(connected, values.text('database'));
    return connected;
  };

  try {
    const connected = await open(command.isReadOnly);
    return await command.run({
      ...connected,
      ...printers,
      args,
      values,
      terminal,
      isJson: values.has('json'),
      shown: shownTo(reader, connected.jobs),
      connectWritable: () => open(false),
      openDashboard: async ({ title, isWritable }) => {
        const { jobs } = isWritable ? await open(false) : connected;
        // Imported lazily, so that other commands don't load the dashboard.
        const { createDashboard } = await import('../dashboard/index.ts');
        return createDashboard({ jobs, title });
      },
    });
  } finally {
    await Promise.all(opened.map(({ close }) => close()));
  }
}

function checkDatabaseName({ database }: Connected, expected: string | undefined): void {
  if (expected !== undefined && expected !== database.name) {
    throw new CliError(
      'OTHER_DATABASE',
      exitCodes.refused,
      `--database "${expected}" doesn't match the connected database, ${database.name}. Nothing was changed.`,
    );
  }
}

/** Prints the library's warnings as readable lines. */
function loggerOf(stderr: Printer): Logger {
  const print = (_: unknown, message: string) => stderr.line(styled('yellow', '! '), message);
  return { info: () => {}, warn: print, error: print };
}

/** The output of `--help`: one line per command. */
function overview(commands: readonly Command[]): string {
  return [
    'npx mikro-orm-jobs COMMAND',
    '',
    ...aligned(commands.map(command => [usageOf(command), command.summary])),
    '',
    'Run COMMAND --help for its options and examples.',
  ].join('\n');
}

/** The output of `COMMAND --help`. */
function helpFor(command: Command): string {
  const options = Object.entries({ ...command.options, ...commonOptions });

  return [
    `npx mikro-orm-jobs ${usageOf(command)}`,
    command.summary,
    '',
    ...aligned(options.map(([name, { value, summary }]) => [`--${name}${value ? ` ${value}` : ''}`, summary])),
    '',
    ...command.examples.map(example => `npx mikro-orm-jobs ${example}`),
  ].join('\n');
}

function usageOf({ name, args }: Command): string {
  return args === undefined ? name : `${name} ${args}`;
}

function aligned(rows: ReadonlyArray<readonly [string, string]>): string[] {
  const width = Math.max(0, ...rows.map(([first]) => first.length));
  return rows.map(([first, second]) => `  ${first.padEnd(width)}  ${second}`);
}

/** Prints an error and returns its exit code. */
function printError(error: unknown, stderr: Printer, isJson: boolean): ExitCode {
  const { code, message, exitCode } = describe(error);
  if (isJson) {
    stderr.json({ error: { code, message } });
    return exitCode;
  }

  const [first = '', ...others] = message.split('\n');
  stderr.line(styled('red', '✗ '), first);
  others.forEach(line => stderr.line('  ', line));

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
    message: databaseErrorMessage(error),
    exitCode: isLost ? exitCodes.unreachable : exitCodes.problemFound,
  };
}

function exitCodeOf(error: JobsError): ExitCode {
  if ([SchemaMissingError, ConnectionTimeoutError, UnsupportedDatabaseError].some(type => error instanceof type)) {
    return exitCodes.unreachable;
  }

  return error instanceof InvalidOptionError || error instanceof InvalidSubmissionError
    ? exitCodes.refused
    : exitCodes.problemFound;
}
