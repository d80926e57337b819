import { SchemaMissingError } from '../../../core/basics/errors.ts';
import { mysqlCollations } from '../../../entities/mysql-schema.ts';
import { isPermissionDenied } from '../database-errors.ts';
import { list, sql, type Raw, type Row, type Run } from '../statement.ts';
import type { TableDefinition } from '../tables.ts';

const privileges = ['select', 'insert', 'update'];
const unknownDatabase = 1049;

export async function describeTables(run: Run, tables: readonly TableDefinition[]): Promise<Row[]> {
  const catalogs = new Map<string | null, readonly Row[]>();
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
export async function accessTo(run: Run, table: Raw): Promise<'granted' | 'denied' | 'missing'> {
  try {
    await run(sql`select 1 from ${table} where 1 = 0`);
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

/** One row per table and one per column, because `group_concat` truncates. */
function readCatalog(run: Run, database: string | null, tables: readonly TableDefinition[]): Promise<readonly Row[]> {
  const isSought = sql`
    table_schema = ${database ?? sql`database()`} and table_name in (${list(tables.map(({ name }) => name))})
  `;

  return run(sql`
    select table_name as name, column_name as field, privileges as granted, collation_name as collated, null as engine
    from information_schema.columns where ${isSought}
    union all
    select table_name, null, null, null, engine from information_schema.tables where ${isSought}
  `);
}

function describe({ name, columns }: TableDefinition, rows: readonly Row[]): Row {
  const own = rows.filter(row => columns.includes(row.field as string));
  const granted = own.flatMap(row => String(row.granted).split(','));
  const engine = rows.find(row => row.engine !== null)?.engine ?? 'InnoDB';
  const collated = own.find(row => row.collated !== null && !mysqlCollations.includes(row.collated as string));

  return {
    name,
    columns: own.map(row => row.field).join() || null,
    denied: privileges.filter(privilege => !granted.includes(privilege)).join() || null,
    defect:
      engine !== 'InnoDB'
        ? `${name} uses the ${engine as string} engine instead of InnoDB`
        : collated &&
          `${name} uses the collation ${collated.collated as string} instead of ${mysqlCollations.join(' or ')}`,
  };
}
