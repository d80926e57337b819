import type { Command } from './commands/command.ts';
import { commonOptions } from './options/option.ts';

/** The output of `--help`: one line per command. */
export function overview(commands: readonly Command[]): string {
  return [
    'npx mikro-orm-jobs COMMAND',
    '',
    ...aligned(commands.map(command => [usageOf(command), command.summary])),
    '',
    'Run COMMAND --help for its options and examples.',
  ].join('\n');
}

/** The output of `COMMAND --help`. */
export function helpFor(command: Command): string {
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
