import { SchemaMissingError, UnsupportedDatabaseError } from '../../../core/basics/errors.ts';
import { mysqlCollations } from '../../../entities/mysql-schema.ts';
import { isPermissionDenied } from '../database-errors.ts';
import type { DatabaseSetup, DescribedRow } from '../dialect.ts';
import { list, Raw, sql, type Run, type Statement } from '../statement.ts';
import { names } from '../syntax.ts';
import type { TableDefinition } from '../tables.ts';
import { inIndexOrder, withSetting, withVariable } from './fragments.ts';

/** The values are unknown until `assertSupported` has checked the options of the driver. */
type SettingsRow = Partial<
  Record<
    | 'version'
    | 'sql_mode'
    | 'autocommit'
    | 'big_number'
    | 'binlog_format'
    | 'sent'
    | 'received'
    | 'charset'
    | 'safe_updates',
    unknown
  >
>;

const settings = sql<SettingsRow>`
  select version() as version, @@sql_mode as sql_mode, @@autocommit as autocommit, 1700000000000000 as big_number,
    if(@@log_bin and @@sql_log_bin, @@binlog_format, null) as binlog_format, hex('é😀') as sent,
    convert(x'C3A9F09F9880' using utf8mb4) as received, @@character_set_connection as charset,
    @@sql_safe_updates as safe_updates
`;

/**
 * After these times the server closes a connection whose client has stopped, and so frees its locks. They are lowered
 * only for the library's own transactions, not for `job.transactional()` or the application's.
 */
const timeouts = ['wait_timeout', 'net_read_timeout', 'net_write_timeout'];

/** @throws UnsupportedDatabaseError */
export async function setup(run: Run): Promise<DatabaseSetup> {
  const [row] = await run(settings);
  assertSupported(row!);
  const isMariadb = /mariadb/i.test(String(row!.version));
  const [snapshotIsolation] = isMariadb
    ? await run(sql<{ Value: string }>`show variables like 'innodb_snapshot_isolation'`)
    : [];
  const isolation = isMariadb && isBefore(row!, 11, 1) ? 'tx' : 'transaction';
  const changes = [
    [`${isolation}_isolation`, `'READ-COMMITTED'`],
    ...timeouts.map(name => [name, `cast(least(@@${name}, 15) as unsigned)`]),
  ];
  const change = changes.map(([name, value]) => `@durable_job_${name} = @@${name}, @@session.${name} = ${value}`);
  const restore = changes.map(([name]) => `@@session.${name} = @durable_job_${name}, @durable_job_${name} = null`);
  const rewrites = [
    withoutMultiRangeRead,
    ...(Number(row!.safe_updates) === 1 ? [withoutSafeUpdates] : []),
    ...(snapshotIsolation?.Value === 'ON' ? [withoutSnapshotIsolation] : []),
  ];

  return {
    // Under REPEATABLE READ a write would lock gaps, and the rows that its subqueries read.
    needsTransaction: true,
    hasWaitingCommit: false,
    hasWaitingRead: false,
    rewrite: statement => rewrites.reduce((rewritten, rewrite) => rewrite(rewritten), statement),
    // Without autocommit, a transaction needs no `begin`.
    sessionTransaction: {
      begin: sql`set ${new Raw(change.join(', '))}, autocommit = 0`,
      restore: sql`set ${new Raw(restore.join(', '))}, autocommit = 1`,
      disconnect: sql`kill connection_id()`,
    },
  };
}

/**
 * Multi-Range Read returns an index range in the order of the primary key, so a skip scan would miss lanes. This doesn't
 * depend on `optimizer_switch`: a session can change that at any time, and by default MySQL decides by cost.
 */
function withoutMultiRangeRead(statement: Statement): Statement {
  const setting = `optimizer_switch = 'mrr=off'`;

  return statement.sql.includes(inIndexOrder.sql) ? withSetting(statement, `set_var(${setting})`, setting) : statement;
}

/** `sql_safe_updates` rejects writes that find their rows by a join with `json_table`, although the join uses a key. */
function withoutSafeUpdates(statement: Statement): Statement {
  const setting = 'sql_safe_updates = 0';
  const hinted = statement.sql.replace(/^\s*(update|delete)\b/, `$& /*+ set_var(${setting}) */`);

  return hinted === statement.sql ? statement : withVariable({ ...statement, sql: hinted }, setting);
}

/**
 * With `innodb_snapshot_isolation`, locking a row that is newer than the snapshot rolls the transaction back, even at
 * READ COMMITTED. The library locks rows in order to see their latest state.
 */
function withoutSnapshotIsolation(statement: Statement): Statement {
  const isControl = /^(set|commit|rollback|kill)\b/.test(statement.sql);

  return isControl ? statement : withVariable(statement, 'innodb_snapshot_isolation = 0');
}

/** @param row the result of `settings` */
export function assertSupported(row: SettingsRow): void {
  const refuse = (setting: string, found: string, fix: string) => {
    throw new UnsupportedDatabaseError(setting, found, fix);
  };
  const mode = /EMPTY_STRING_IS_NULL|HIGH_NOT_PRECEDENCE|ORACLE/.exec(String(row.sql_mode))?.[0];

  if (typeof row.version !== 'string' || !['number', 'bigint'].includes(typeof row.big_number)) {
    const fix = 'Remove `bigNumberStrings`, `typeCast`, `rowsAsArray` and `nestTables` from `driverOptions`.';
    refuse('driverOptions', "a driver that doesn't return rows as objects and integers as numbers", fix);
  }
  // MySQL 8.0.19 would corrupt jobs: its `json_table` returns a JSON null as the string 'null'.
  if (/mariadb/i.test(String(row.version)) ? isBefore(row, 10, 11) : isBefore(row, 8, 0, 28)) {
    refuse(
      'version',
      `the server version ${String(row.version)}`,
      'Upgrade to MySQL 8.0.28 or MariaDB 10.11, or later.',
    );
  }
  if (mode !== undefined) {
    refuse('sql_mode', `\`sql_mode\` ${mode}, which changes the meaning of statements`, 'Remove it.');
  }
  if (row.charset !== 'utf8mb4' || row.sent !== 'C3A9F09F9880' || row.received !== 'é😀') {
    const fix = 'Use utf8mb4: remove `charset` from `driverOptions`, and any `set names` of another character set.';
    refuse('charset', "a connection whose character set can't carry all of Unicode", fix);
  }
  if (Number(row.autocommit) !== 1) {
    refuse('autocommit', '`autocommit = 0`, which leaves transactions open on pooled connections', 'Set it to 1.');
  }
  if (row.binlog_format === 'STATEMENT') {
    refuse('binlog_format', "`binlog_format = STATEMENT`, which can't log READ COMMITTED writes", 'Use ROW or MIXED.');
  }
}

function isBefore({ version }: SettingsRow, major: number, minor: number, patch = 0): boolean {
  const [foundMajor = 0, foundMinor = 0, foundPatch = 0] = (String(version).match(/\d+/g) ?? []).map(Number);
  return (foundMajor - major || foundMinor - minor || foundPatch - patch) < 0;
}

const privileges = ['select', 'insert', 'update'];
const unknownDatabase = 1049;

export async function describeTables(run: Run, tables: readonly TableDefinition[]): Promise<DescribedRow[]> {
  const catalogs = new Map<string | null, readonly CatalogRow[]>();
  const described = [];

  for (const table of tables) {
    const database = databaseIn(table);
    const catalog = catalogs.get(database) ?? (await readCatalog(run, database, tables));
    catalogs.set(database, catalog);

    const rows = catalog.filter(row => row.name === table.name);
    // The catalog hides the columns on which the user has no privilege.
    const isHidden = !rows.some(row => row.field !== null) && (await accessTo(run, table.quoted)) === 'denied';
    described.push(
      isHidden ? { name: table.name, columns: table.columns.join(), denied: privileges.join() } : describe(table, rows),
    );
  }

  return described;
}

/** A failed statement doesn't abort the transaction. Without privileges, a missing table is `denied` too. */
export async function accessTo(
  run: Run,
  table: Raw,
  columns: readonly string[] = [],
): Promise<'granted' | 'denied' | 'missing'> {
  try {
    await run(sql`select ${names(['1', ...columns])} from ${table} where 1 = 0`);
    return 'granted';
  } catch (error) {
    if (error instanceof SchemaMissingError || (error as { errno?: unknown }).errno === unknownDatabase) {
      return 'missing';
    }
    if (isPermissionDenied(error)) return 'denied';
    throw error;
  }
}

/** Null for the connection's database. */
function databaseIn({ name, quoted }: TableDefinition): string | null {
  return quoted.sql.slice(1, -`\`.\`${name}\``.length).replaceAll('``', '`') || null;
}

type CatalogRow = Record<'name' | 'field' | 'granted' | 'collated' | 'engine', string | null>;

/** One row per table and one per column, because `group_concat` truncates. */
function readCatalog(
  run: Run,
  database: string | null,
  tables: readonly TableDefinition[],
): Promise<readonly CatalogRow[]> {
  const isSought = sql`
    table_schema = ${database ?? sql`database()`} and table_name in (${list(tables.map(({ name }) => name))})
  `;

  return run(sql<CatalogRow>`
    select table_name as name, column_name as field, privileges as granted, collation_name as collated, null as engine
    from information_schema.columns where ${isSought}
    union all
    select table_name, null, null, null, engine from information_schema.tables where ${isSought}
  `);
}

function describe({ name, columns }: TableDefinition, rows: readonly CatalogRow[]): DescribedRow {
  const own = rows.filter(row => columns.includes(row.field!));
  const granted = own.flatMap(row => String(row.granted).split(','));
  const engine = rows.find(row => row.engine !== null)?.engine ?? 'InnoDB';
  const collated = own.find(row => row.collated !== null && !mysqlCollations.includes(row.collated));

  return {
    name,
    columns: own.map(row => row.field).join() || null,
    denied: privileges.filter(privilege => !granted.includes(privilege)).join() || null,
    defect:
      engine !== 'InnoDB'
        ? `${name} uses the ${engine} engine instead of InnoDB`
        : collated && `${name} uses the collation ${collated.collated} instead of ${mysqlCollations.join(' or ')}`,
  };
}
