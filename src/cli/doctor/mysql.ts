import { mysqlCollations } from '../../entities/mysql-schema.ts';
import { UnsupportedDatabaseError } from '../../index.ts';
import type { Invocation } from '../commands/command.ts';
import { queryRows, type Check, type Finding } from './check.ts';
import { libraryEntities, lackingPrivileges, outdatedSchema, privileges, tables } from './tables.ts';

interface Table {
  readonly name: string;
  readonly quoted: string;
  /** An SQL condition for its rows in `information_schema`. */
  readonly isSought: string;
  readonly columns: readonly string[];
  readonly indexes: readonly string[];
}

/** The library checks the version and the settings before its first statement. */
export const supportedServer: Check = {
  name: 'version and settings of the server',
  on: 'mysql',
  run: async ({ shown }) => {
    // The other checks report other errors, such as missing tables.
    const error: unknown = await shown.executors().catch((thrown: unknown) => thrown);

    return error instanceof UnsupportedDatabaseError ? [{ level: 'broken', problem: error.message }] : [];
  },
};

/** Reads the catalog, because MikroORM's schema diff sees only the connection's database, whatever `schema` is. */
export const mysqlTables: Check = {
  name: tables.name,
  on: 'mysql',
  run: async invocation => {
    const missing = [];
    for (const table of tablesOf(invocation)) {
      // The catalog hides what the user may not read.
      if (!(await isDenied(invocation, `select * from ${table.quoted}`))) {
        missing.push(...(await missingIn(invocation, table)));
      }
    }

    return outdatedSchema(invocation, missing);
  },
};

async function missingIn(invocation: Invocation, table: Table): Promise<string[]> {
  const absent = async (expected: readonly string[], field: string, view: string) => {
    const found = await catalog<{ readonly name: string }>(invocation, table, `${field} as name`, view);
    return expected.filter(name => !found.some(row => row.name === name));
  };
  const columns = await absent(table.columns, 'column_name', 'columns');
  const indexes = await absent(table.indexes, 'index_name', 'statistics');

  return [
    ...(columns.length === table.columns.length
      ? [`table ${table.name}`]
      : columns.map(column => `column ${table.name}.${column}`)),
    ...indexes.map(index => `index ${index}`),
  ];
}

export const mysqlPrivileges: Check = {
  name: privileges.name,
  on: 'mysql',
  run: async invocation => {
    const [user] = await queryRows<{ readonly account: string }>(invocation, 'select current_user() as account');
    const who = user!.account.replace(/^(.*)@(.*)$/s, "'$1'@'$2'");
    const lacking = [];

    for (const { quoted: name, columns } of tablesOf(invocation)) {
      const assignment = `\`${columns[0]!}\` = ''`;
      for (const sql of [
        `select * from ${name}`,
        `insert into ${name} set ${assignment}`,
        `update ${name} set ${assignment}`,
        `delete from ${name}`,
      ]) {
        if (await isDenied(invocation, sql)) {
          lacking.push({ name, who });
          break;
        }
      }
    }

    return lackingPrivileges(lacking);
  },
};

/** Prepares the statement without running it. Unlike the catalog, this takes the user's roles into account. */
async function isDenied(invocation: Invocation, statement: string): Promise<boolean> {
  try {
    await queryRows(invocation, `prepare doctor from ${invocation.orm.em.getPlatform().quoteValue(statement)}`);
    return false;
  } catch (error) {
    // The server checks privileges before it notices that the connection is read-only, or that the table is missing.
    const { errno } = error as { readonly errno?: number };
    if (errno === undefined || ![...deniedErrors, ...laterErrors].includes(errno)) {
      throw error;
    }
    return deniedErrors.includes(errno);
  }
}

const deniedErrors = [1142, 1143];
const laterErrors = [1049, 1054, 1146, 1290, 1792];

export const storage: Check = {
  name: 'engine and collation',
  on: 'mysql',
  run: async invocation => {
    const [server] = await queryRows<{ readonly version: string }>(invocation, 'select version() as version');
    const binary = mysqlCollations[/mariadb/i.test(server!.version) ? 1 : 0]!;
    const findings: Finding[] = [];

    for (const table of tablesOf(invocation)) {
      const [stored] = await catalog<{ readonly name: string | null }>(invocation, table, 'engine as name', 'tables');
      if ((stored?.name ?? 'InnoDB') !== 'InnoDB') {
        findings.push({
          level: 'broken',
          problem: `Table ${table.name} uses the ${stored!.name!} engine. Transactions and row locks need InnoDB.`,
          remedy: [`alter table ${table.quoted} engine = InnoDB`],
        });
      }

      const collation = await wrongCollationOf(invocation, table);
      if (collation !== undefined) {
        findings.push({
          level: 'broken',
          problem: `Table ${table.name} uses the collation ${collation}, so different ids and names can be equal.`,
          remedy: [`alter table ${table.quoted} convert to character set utf8mb4 collate ${binary}`],
        });
      }
    }

    return findings;
  },
};

async function wrongCollationOf(invocation: Invocation, table: Table): Promise<string | undefined> {
  const columns = await catalog<{ readonly name: string; readonly collated: string | null }>(
    invocation,
    table,
    'column_name as name, collation_name as collated',
    'columns',
  );

  return columns
    .flatMap(({ name, collated }) => (collated !== null && table.columns.includes(name) ? [collated] : []))
    .find(collation => !mysqlCollations.includes(collation));
}

function catalog<Row>(invocation: Invocation, table: Table, fields: string, view: string): Promise<readonly Row[]> {
  return queryRows<Row>(invocation, `select ${fields} from information_schema.${view} where ${table.isSought}`);
}

function tablesOf({ orm }: Invocation): Table[] {
  const platform = orm.em.getPlatform();

  return libraryEntities(orm).map(meta => {
    const schema = meta.schema && meta.schema !== '*' ? meta.schema : orm.config.get('schema');
    const database = schema ? platform.quoteValue(schema) : 'database()';

    return {
      name: meta.tableName,
      quoted: platform.quoteIdentifier(schema ? `${schema}.${meta.tableName}` : meta.tableName),
      isSought: `table_schema = ${database} and table_name = ${platform.quoteValue(meta.tableName)}`,
      columns: meta.props.flatMap(property => property.fieldNames),
      indexes: meta.indexes.flatMap(index => index.name ?? []),
    };
  });
}
