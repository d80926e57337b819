import { SchemaMissingError } from '../../../core/basics/errors.ts';
import { isPermissionDenied } from '../../sql/database-errors.ts';
import type { Command, Row } from '../../sql/statement.ts';
import type { TransitionDeps } from '../store-deps.ts';

/**
 * Reads steps for maintenance. Returns no rows if their table or the role's privileges on it are missing, as in a
 * database that was set up for an earlier release. It looks for the table first only in an open transaction, which a
 * failed statement would abort: otherwise an idle executor would send more than one statement every three seconds.
 */
export async function readIfMigrated(
  { session, dialect }: Pick<TransitionDeps, 'session' | 'dialect'>,
  command: Command,
): Promise<Row[]> {
  const { read, tables, isTransaction } = session;
  if (isTransaction) {
    return (await dialect.hasTable(read, tables.step, 'select')) ? read(command) : [];
  }

  return read(command).catch((error: unknown) => {
    if (error instanceof SchemaMissingError || isPermissionDenied(error)) {
      return [];
    }
    throw error;
  });
}
