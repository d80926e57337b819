import { CliError, exitCodes, type ExitCode } from './cli-error.ts';
import type { Command } from './commands/command.ts';
import { commands } from './commands/index.ts';
import { helpFor, overview } from './help.ts';
import { parse, type Parsed } from './options/parse.ts';
import type { Connect, Connected } from './orm/connect.ts';
import { loggerOf } from './screen/logger.ts';
import { Screen } from './screen/screen.ts';
import { tellError } from './tell-error.ts';
import type { Terminal } from './terminal.ts';
import { ownVersion } from './version.ts';

/** Runs a command line and returns its exit code. Never rejects. */
export async function run(args: readonly string[], terminal: Terminal, connect: Connect): Promise<ExitCode> {
  const screen = new Screen(terminal.out);
  const notes = new Screen(terminal.err);

  try {
    if (args.length === 1 && ['--version', '-v'].includes(args[0]!)) {
      screen.line(ownVersion());
      return exitCodes.fine;
    }
    const parsed = parse(
      args.map(word => (word === '-h' ? '--help' : word)),
      commands,
    );
    const { command, given } = parsed;
    if (command === null || given.has('help')) {
      screen.text(command === null ? overview(commands) : helpFor(command));
      return exitCodes.fine;
    }

    return await runCommand({ ...parsed, command }, terminal, connect, { screen, notes });
  } catch (error) {
    return tellError(error, notes, args.includes('--json'));
  }
}

async function runCommand(
  { command, words, given }: Parsed & { readonly command: Command },
  terminal: Terminal,
  connect: Connect,
  screens: { readonly screen: Screen; readonly notes: Screen },
): Promise<ExitCode> {
  const opened: Connected[] = [];
  const open = async (isReadOnly: boolean) => {
    const which = { config: given.text('config'), context: given.text('context') };
    const connected = await connect({ ...which, isReadOnly, logger: loggerOf(screens.notes) });
    opened.push(connected);
    refuseOther(connected, given.text('database'));
    return connected;
  };

  try {
    const connected = await open(command.isReadOnly);
    const call = { ...connected, ...screens, words, given, terminal, isJson: given.has('json') };
    return await command.run({ ...call, openToWrite: () => open(false) });
  } finally {
    await Promise.all(opened.map(({ close }) => close()));
  }
}

function refuseOther({ database }: Connected, meant: string | undefined): void {
  if (meant !== undefined && meant !== database.name) {
    throw new CliError(
      'OTHER_DATABASE',
      exitCodes.refused,
      `--database "${meant}" doesn't match the connected database, ${database.name}. Nothing was changed.`,
    );
  }
}
