import type { Invocation } from '../commands/command.ts';
import type { Dialect } from '../orm/connect.ts';

/** A problem that a check has found. */
export interface Finding {
  /** `broken`: jobs are affected. `risky`: they may be. `advice`: worth knowing, but the exit code stays 0. */
  readonly level: 'broken' | 'risky' | 'advice';
  readonly problem: string;
  /** The commands or changes that fix the problem, one per line. */
  readonly remedy?: readonly string[];
}

/** One diagnostic check of the `doctor` command. */
export interface Check {
  readonly name: string;
  /** @default every database */
  readonly on?: Dialect | readonly Dialect[];
  readonly run: (invocation: Invocation) => Promise<readonly Finding[]>;
}

/** Runs a query, or the one for this database, and returns its rows. */
export async function queryRows<Row>(
  { orm, dialect }: Pick<Invocation, 'orm' | 'dialect'>,
  query: string | Partial<Record<Dialect, string>>,
): Promise<readonly Row[]> {
  const sql = typeof query === 'string' ? query : query[dialect]!;

  return (await orm.em.fork().getConnection().execute(sql, [], 'all')) as unknown as readonly Row[];
}
