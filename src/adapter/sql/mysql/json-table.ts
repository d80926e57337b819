import { mysqlCollation } from '../../../entities/mysql-schema.ts';
import { Raw, sql, type Statement, type Value } from '../statement.ts';

/**
 * A list of rows as a table function, which needs an alias. Its texts compare like those of the library's columns;
 * literals would have the connection's collation, which ignores case. MySQL refuses it in a locking read.
 */
export function jsonTable(
  columns: readonly string[],
  rows: ReadonlyArray<ReadonlyArray<Value | undefined>>,
): Statement {
  const definitions = columns.map((name, index) => `${name} ${typeOf(rows, index)} path '$[${index}]'`);
  const json = JSON.stringify(rows.map(row => row.map(value => (typeof value === 'boolean' ? Number(value) : value))));

  return sql`json_table(${json}, '$[*]' columns (${new Raw(definitions.join(', '))}))`;
}

/** Like `jsonTable`, for rows that are objects. */
export function jsonRecords<R extends object>(rows: readonly R[], columns: ReadonlyArray<keyof R & string>): Statement {
  return jsonTable(
    columns,
    rows.map(row => columns.map(column => row[column] as Value | undefined)),
  );
}

/** A type that holds every value of the column, because `json_table` truncates with only a warning. */
function typeOf(rows: ReadonlyArray<ReadonlyArray<Value | undefined>>, index: number): string {
  let longest = 0;
  for (const { [index]: value } of rows) {
    if (typeof value === 'string') {
      longest = Math.max(longest, value.length);
    } else if (value !== null && value !== undefined) {
      return 'bigint';
    }
  }

  return `${longest > 255 ? 'mediumtext' : 'varchar(255)'} ${mysqlCollation}`;
}
