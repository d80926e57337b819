/** The table argument of an index expression. MikroORM 6 passes `(table, columns)`, MikroORM 7 `(columns, table)`. */
interface SchemaTable {
  readonly name: string;
  readonly schema?: string;
}

type Expression = (first: unknown, second: unknown) => string;

/** An index for MikroORM, with an alternative statement for SQLite. */
export interface Index {
  readonly name: string;
  readonly expression: Expression;
  readonly onSqlite: Expression;
  readonly kind: string;
}

/**
 * Defines an index by its full DDL, the only way to get a partial or descending index in MikroORM 6. MikroORM 6 and 7
 * compare such indexes by name only, so a changed index needs a new name.
 */
export function createIndex(name: string, definition: string): Index {
  return statements('index', name, definition);
}

export function createUniqueIndex(name: string, definition: string): Index {
  return statements('unique index', name, definition);
}

/**
 * The default schema is left out, as in MikroORM's own statements. On PostgreSQL the index may exist already: an
 * operator builds it with `create index concurrently` before the migration.
 */
function statements(kind: string, name: string, definition: string): Index {
  const statement = (write: (table: SchemaTable) => string): Expression => {
    return (first, second) =>
      `create ${kind} ${write((isTable(second) ? second : first) as SchemaTable)} ${definition}`;
  };

  return {
    name,
    kind,
    expression: statement(table => `if not exists "${name}" on ${qualified(table.schema, 'public')}"${table.name}"`),
    onSqlite: statement(table => `${qualified(table.schema, 'main')}"${name}" on "${table.name}"`),
  };
}

/** Defines an index in MySQL's syntax. */
export function createMysqlIndex(name: string, kind: string, columns: string): Pick<Index, 'name' | 'expression'> {
  return {
    name,
    expression: (first, second) => {
      const table = (isTable(second) ? second : first) as SchemaTable;
      return `create ${kind} \`${name}\` on ${table.schema ? `\`${table.schema}\`.` : ''}\`${table.name}\` (${columns})`;
    },
  };
}

function isTable(value: unknown): boolean {
  return 'qualifiedName' in (value as object);
}

function qualified(schema: string | undefined, defaultSchema: string): string {
  return schema && schema !== defaultSchema ? `"${schema}".` : '';
}

/** A CHECK constraint for MikroORM, with an alternative expression for PostgreSQL. */
export interface Check {
  readonly name: string;
  readonly expression: string;
  /** Null omits the constraint on PostgreSQL. */
  readonly onPostgreSql: string | null;
}

/** Renders the condition that a column has one of the values, in the syntax of one database. */
type IsOneOf = (column: string, values: readonly string[]) => string;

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
