import { Raw, sql, type Statement } from '../statement.ts';

/**
 * A batch of rows as a subquery over one JSON parameter. It is materialized because `json_each` serializes an element
 * again on every access, that is, once per column. A column that is null in all rows isn't extracted.
 */
export function jsonRows<R extends object>(rows: readonly R[], columns: ReadonlyArray<keyof R & string>): Statement {
  const elements = rows.map(row => columns.map(column => row[column]));
  const extracted = columns.map((column, index) => {
    const isEmpty = rows.every(row => (row[column] ?? null) === null);
    return `${isEmpty ? 'null' : `json_extract(element, '$[${index}]')`} as ${column}`;
  });

  return sql`(
    with elements(element) as materialized (select value from json_each(${JSON.stringify(elements)}))
    select ${new Raw(extracted.join(', '))} from elements
  )`;
}
