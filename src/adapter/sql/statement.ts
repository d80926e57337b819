/** A bound parameter. Never undefined: MikroORM 7 rejects that on PostgreSQL. */
export type Value = string | number | boolean | null;

/** SQL with a `?` for each value, as `em.execute` takes it on every driver. It returns rows of type `R`. */
export interface Statement<R = NoColumns> {
  /** Only a type: it is never set. */
  readonly row?: R;
  readonly sql: string;
  readonly params: readonly Value[];
  /** Whether to prepare the statement and cache its plan: it runs often, and its SQL text has few variants. */
  readonly isPrepared?: boolean;
  /** Whether this write returns one row, with the `affected_rows` and the `insert_id` that the driver reports. */
  readonly isCounted?: boolean;
  /** Whether to leave the statement out of the ORM's query log, unless it fails. */
  readonly isHidden?: boolean;
  /** Whether COMMIT may follow this prepared statement in its round trip, if its SQL allows that (`allowCommitIf`). */
  readonly commits?: boolean;
  /** Wraps the synchronous call that hands a prepared statement to the `pg` client. Never used in a transaction. */
  readonly aroundAutocommit?: <T>(send: () => T) => T;
}

/** A row as the driver returns it, before `Run` gives it the type of its statement. */
export type Row = Readonly<Record<string, unknown>>;

/** The row of a fragment, or of a statement whose rows are only counted. */
export type NoColumns = Record<never, never>;

/** The row of a statement or a select list. */
export type Selected<S extends { readonly row?: unknown }> = NonNullable<S['row']>;

/** Several statements that do the work of one. A session runs them in one transaction. */
export interface Script<R = NoColumns> {
  (run: Run): Promise<R[]>;
  /** Set if it is one statement that does the same at every isolation level, and so needs no transaction. */
  readonly canAutocommit?: boolean;
}

export type Command<R = NoColumns> = Statement<R> | Script<R>;

/** Executes one command. */
export interface Run {
  <R = NoColumns>(command: Command<R>): Promise<R[]>;
  /**
   * Set in a transaction whose plain reads see an old snapshot, although its writes see the latest rows. A `select` that
   * ends with this clause sees them too. It locks its rows until the commit, and the gaps of missing keys.
   */
  readonly currentRead?: Raw | undefined;
  /** Set with `currentRead`. Reads the latest committed rows on another connection; null if that isn't possible. */
  readonly readCommitted?: <R>(statement: Statement<R>) => Promise<R[] | null>;
}

/** A `Run` for an open transaction, whose single statements `send` executes. */
export function runnerOf(send: (statement: Statement) => Promise<Row[]>): Run {
  const run: Run = ((command: Command) => (typeof command === 'function' ? command(run) : send(command))) as Run;

  return run;
}

/** A quoted identifier or other trusted SQL fragment, interpolated verbatim. */
export class Raw {
  readonly sql: string;

  constructor(sql: string) {
    this.sql = sql;
  }
}

/** A select list that yields the columns `R`. `columnsOf` makes one from a table's columns. */
export class Columns<R> extends Raw {
  declare readonly row: R;

  /** Appends another list, or expressions whose columns the caller declares as `More`. */
  and<More>(more: Columns<More> | string): Columns<R & NoInfer<More>> {
    return new Columns(`${this.sql}, ${typeof more === 'string' ? more : more.sql}`);
  }
}

type Parts = ReadonlyArray<Value | Raw | Statement<unknown>>;

type ColumnsAmong<P> = P extends readonly [infer First, ...infer Rest]
  ? ([First] extends [{ readonly row: infer R }] ? R : unknown) & ColumnsAmong<Rest>
  : unknown;

/**
 * Template tag for SQL. `Raw` fragments and nested statements are inlined; other values become bound parameters.
 * The row has the `Columns` among the parts, but not those of nested statements. `sql<R>` declares a computed row.
 */
export function sql<R = NoColumns, P extends Parts = Parts>(
  strings: TemplateStringsArray,
  ...parts: P
): NoInfer<Statement<R & ColumnsAmong<P>>> {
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
export function prepared<C extends Command<unknown>>(command: C): C {
  return typeof command === 'function'
    ? command
    : ({ sql: command.sql, params: command.params, isPrepared: true } as C);
}

/** A placeholder for each value of a statement. */
export type Placeholders<V> = { readonly [K in keyof V]: Statement };

interface CachedText {
  readonly sql: string;
  /** The name of each parameter's value, or the value if it is the same in every call. */
  readonly params: ReadonlyArray<{ readonly name: string } | Value>;
}

const cachedTexts = new WeakMap<object, Map<string, CachedText>>();

/**
 * A prepared statement whose SQL is built only once for these tables, because building and hashing the text of a claim
 * takes longer than sending it.
 *
 * @param variant identifies the text, so it must cover everything that `build` reads besides its placeholders
 */
export function preparedOnce<V extends Readonly<Record<string, Value>>, R>(
  tables: object,
  variant: string,
  values: V,
  build: (placeholders: Placeholders<V>) => Statement<R>,
): Statement<R> {
  let text = cachedTexts.get(tables)?.get(variant);
  if (text === undefined) {
    const placeholders = Object.keys(values).map(name => [name, { sql: '?', params: [{ name }] }]);
    text = build(Object.fromEntries(placeholders) as Placeholders<V>);
    cachedTexts.set(tables, (cachedTexts.get(tables) ?? new Map<string, CachedText>()).set(variant, text));
  }

  const params = text.params.map(param => (typeof param === 'object' && param !== null ? values[param.name]! : param));
  return { sql: text.sql, params, isPrepared: true };
}

/** See `Statement.isCounted`. */
export function counted({ sql, params }: Statement): Statement<{ affected_rows: number; insert_id: number }> {
  return { sql, params, isCounted: true };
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
