import { CliError, exitCodes } from '../cli-error.ts';
import type { Call } from '../commands/command.ts';
import { shellWord } from '../screen/shell-word.ts';

/**
 * What a command changes. `one`: a job or a message. `steer`: a queue or a recurring job, and with it all its jobs. `many`: whatever
 * matches. `delete`: it is gone for good.
 */
export type Reach = 'one' | 'steer' | 'many' | 'delete';

type Question = 'nothing' | 'y' | 'name';

/** On a database that is only yours, a mistake costs little. */
const questions: Readonly<Record<Reach, { readonly own: Question; readonly shared: Question }>> = {
  one: { own: 'nothing', shared: 'y' },
  steer: { own: 'nothing', shared: 'name' },
  many: { own: 'y', shared: 'name' },
  delete: { own: 'name', shared: 'name' },
};

/** Asks before something is changed. What will be, has been said before. @throws CliError if the answer isn't yes */
export async function confirm(call: Call, reach: Reach): Promise<void> {
  const { database, given, terminal } = call;
  const isShared = await isSharedDatabase(call);
  const asked = questions[reach][isShared ? 'shared' : 'own'];
  // A script that runs in the wrong environment has said another name, or none.
  const question = terminal.ask === null && isShared ? 'name' : asked;
  // Another name than this was refused at the start.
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
 * Whether others work with it. The address alone doesn't say: through a tunnel, production looks local. So one that executors of other
 * machines have used in the last week is shared, too, even if all of them are down.
 */
export async function isSharedDatabase({ database, jobs, terminal }: Call): Promise<boolean> {
  return !database.isHere || (await jobs.admin.executors({ all: true })).some(({ host }) => host !== terminal.host);
}

export function notConfirmed(message: string): CliError {
  return new CliError('NOT_CONFIRMED', exitCodes.refused, message);
}
