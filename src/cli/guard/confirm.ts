import { CliError, exitCodes } from '../cli-error.ts';
import type { Call } from '../commands/command.ts';
import { shellWord } from '../screen/shell-word.ts';

/**
 * The impact of a command. `one`: one job or message. `steer`: a queue or a recurring job, and so all its jobs. `many`:
 * everything that matches a filter. `delete`: permanent deletion.
 */
export type Reach = 'one' | 'steer' | 'many' | 'delete';

type Question = 'nothing' | 'y' | 'name';

/** The confirmation that each impact requires. It is weaker on a private database, where a mistake costs little. */
const questions: Readonly<Record<Reach, { readonly own: Question; readonly shared: Question }>> = {
  one: { own: 'nothing', shared: 'y' },
  steer: { own: 'nothing', shared: 'name' },
  many: { own: 'y', shared: 'name' },
  delete: { own: 'name', shared: 'name' },
};

/** Asks for confirmation. The caller has already printed what will change. @throws CliError if it isn't confirmed */
export async function confirm(call: Call, reach: Reach): Promise<void> {
  const { database, given, terminal } = call;
  const isShared = await isSharedDatabase(call);
  const asked = questions[reach][isShared ? 'shared' : 'own'];
  // Scripts must name a shared database, so that one running in the wrong environment fails.
  const question = terminal.ask === null && isShared ? 'name' : asked;
  // A `--database` that doesn't match was already rejected on connecting.
  const isNamed = given.has('database');
  if (question === 'nothing' || (given.has('yes') && (question === 'y' || isNamed))) {
    return;
  }

  if (terminal.ask === null) {
    const options = question === 'name' ? `--yes --database ${shellWord(database.name)}` : '--yes';
    const why = isShared ? `${database.name} is a shared database. ` : '';
    throw notConfirmed(`Nothing was changed. ${why}To confirm without a terminal, add ${options}`);
  }
  const isRight =
    question === 'name' && !isNamed
      ? (await terminal.ask('Type the database name to continue: ')).trim() === database.name
      : /^y(es)?$/i.test((await terminal.ask('Continue? (y/N) ')).trim());
  if (!isRight) {
    throw notConfirmed('Nothing was changed.');
  }
}

/**
 * Whether other people use the database. Its address isn't enough to tell, because production looks local through a
 * tunnel. So it also counts as shared if executors on other hosts used it in the last week, even if all are down.
 */
export async function isSharedDatabase({ database, jobs, terminal }: Call): Promise<boolean> {
  return !database.isHere || (await jobs.admin.executors({ all: true })).some(({ host }) => host !== terminal.host);
}

export function notConfirmed(message: string): CliError {
  return new CliError('NOT_CONFIRMED', exitCodes.refused, message);
}
