/** A bound parameter. Never undefined: MikroORM 7 rejects that on PostgreSQL. */
export type Value = string | number | boolean | null;

/** SQL with a `?` for each value, as `em.execute` takes it on every driver. */
export interface Statement {
  readonly sql: string;
  readonly params: readonly Value[];
  /** Whether to prepare the statement and cache its plan: it runs often, and its SQL text has few variants. */
  readonly isPrepared?: boolean;
}

/** A quoted identifier or other trusted SQL fragment, interpolated verbatim. */
export class Raw {
  readonly sql: string;

  constructor(sql: string) {
    this.sql = sql;
  }
}

/** Template tag for SQL. `Raw` fragments and nested statements are inlined; other values become bound parameters. */
export function sql(strings: TemplateStringsArray, ...parts: ReadonlyArray<Value | Raw | Statement>): Statement {
  const params: Value[] = [];

  const text = strings.reduce((before, string, index) => {
    const part = parts[index - 1]!;

    if (part instanceof Raw) {
      return before + part.sql + string;
    }
    if (part !== null && typeof part === 'object') {
      // A spread into push() overflows the stack at about 100,000 values.
      part.params.forEach(value => params.push(value));
      return before + part.sql + string;
    }

    params.push(part);
    return `${before}?${string}`;
  });

  return { sql: text, params };
}

/** Marks a statement to be prepared. The flag is lost when the statement is nested in another. */
export function prepared({ sql, params }: Statement): Statement {
  return { sql, params, isPrepared: true };
}

/** `?, ?, …` for a non-empty list of values. */
export function list(items: readonly Value[]): Statement {
  return { sql: placeholders(items.length), params: items };
}

/** `values (…), (…)` for a non-empty list of rows. */
export function values(rows: ReadonlyArray<readonly Value[]>): Statement {
  const row = `(${placeholders(rows[0]!.length)})`;
  // `flat()` takes several times as long.
  const params: Value[] = [];
  rows.forEach(items => params.push(...items));

  return { sql: `values ${rows.map(() => row).join(', ')}`, params };
}

function placeholders(count: number): string {
  return ', ?'.repeat(count).slice(2);
}
