/** A CHECK constraint for MikroORM, with an alternative expression for PostgreSQL. */
export interface Check {
  readonly name: string;
  readonly expression: string;
  /** Null omits the constraint on PostgreSQL. */
  readonly onPostgreSql: string | null;
}

/** Renders the condition that a column has one of the values, in the syntax of one database. */
export type IsOneOf = (column: string, values: readonly string[]) => string;

/**
 * A named CHECK constraint. Write the expression in PostgreSQL's normalized form (no `in`, `between` or `!=`), or
 * MikroORM 6 reports a permanent schema diff. Use no commas: MikroORM 7 splits SQLite's table definition at them.
 */
export function check(name: string, expression: string | ((isOneOf: IsOneOf) => string)): Check {
  const render = (isOneOf: IsOneOf) => (typeof expression === 'string' ? expression : expression(isOneOf));

  return { name, expression: render(asOrChain), onPostgreSql: render(asAnyArray) };
}

/**
 * CHECK constraints that are omitted on PostgreSQL. It parses and plans them for every write, even a prepared one,
 * which is a third of the work for a job from insert to completion (measured: 489,000 instructions per insert with
 * them, 187,000 without). The library's statements maintain the same invariants.
 */
export function checksOnSqlite(checks: readonly Check[]): Check[] {
  return checks.map(check => ({ ...check, onPostgreSql: null }));
}

const asOrChain: IsOneOf = (column, values) => values.map(value => `${column} = '${value}'`).join(' or ');

/**
 * PostgreSQL parses CHECK constraints for every write, and one array comparison is cheaper than a chain of `or`.
 * `is true` keeps MikroORM 6 from treating the column as an enum.
 */
const asAnyArray: IsOneOf = (column, values) => `((${column})::text = any ('{${values.join(',')}}'::text[])) is true`;
