import { MikroORM, type Options } from '@mikro-orm/core';
import { CliError, exitCodes } from '../cli-error.ts';
import { databaseErrorMessage } from './database-error-message.ts';

/** Initializes an ORM and verifies its connection with a query. @throws CliError */
export async function openOrm(options: Options): Promise<MikroORM> {
  const orm = await MikroORM.init(options);

  try {
    await orm.connect();
    await orm.em.fork().getConnection().execute('select 1');
    return orm;
  } catch (error) {
    await orm.close(true).catch(() => {});
    throw noDatabase(`Failed to connect to the database: ${databaseErrorMessage(error)}`, error);
  }
}

export function noDatabase(message: string, cause?: unknown): CliError {
  return new CliError('NO_DATABASE', exitCodes.unreachable, message, { cause });
}
