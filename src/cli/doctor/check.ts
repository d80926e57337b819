import type { Invocation } from '../commands/command.ts';

/** A problem that a check has found. */
export interface Finding {
  /** `broken`: jobs are affected. `risky`: they may be. */
  readonly level: 'broken' | 'risky';
  readonly problem: string;
  /** The commands or changes that fix the problem, one per line. */
  readonly remedy?: readonly string[];
}

/** One diagnostic check of the `doctor` command. */
export interface Check {
  readonly name: string;
  /** @default every database */
  readonly on?: 'postgresql' | 'sqlite';
  readonly run: (invocation: Invocation) => Promise<readonly Finding[]>;
}

/** Runs a query and returns its rows. */
export async function queryRows<Row>({ orm }: Pick<Invocation, 'orm'>, sql: string): Promise<readonly Row[]> {
  return (await orm.em.fork().getConnection().execute(sql, [], 'all')) as unknown as readonly Row[];
}
