import mysql, { type Connection, type RowDataPacket } from 'mysql2';
import type { MysqlFlavor } from '../../../../scripts/mysql-server.ts';
import { jobEntities } from '../../../../src/entities/index.ts';
import { createOrm, dbNameOf, mikroOrmMajor } from '../../../support/orm.ts';
import type { Database, Reading } from '../database.ts';

const tables = jobEntities.map(({ meta }) => meta.tableName);

/** The cost is the number of rows and index entries read, also of temporary tables: the `Handler_read` counters. */
export function databaseOn(flavor: MysqlFlavor): Database {
  return {
    // MikroORM 6 doesn't use mysql2 for MariaDB.
    isMeasurable: mikroOrmMajor === 7,
    slack: 1000,

    async create() {
      const orm = await createOrm(flavor, jobEntities, { createSchema: false });
      const schema = await orm.schema.getCreateSchemaSQL();
      const statements = schema.replaceAll('engine = InnoDB', '$& stats_auto_recalc = 0').split(';\n');
      for (const statement of statements.filter(each => each.trim() !== '')) await orm.em.execute(statement);

      return orm;
    },

    analyze: orm => orm.em.execute(`analyze table ${tables.join(', ')}`),

    measure: async (orm, report) => void reporters.set(dbNameOf(orm), report),
  };
}

type Query = (this: Connection, ...args: unknown[]) => unknown;

const reporters = new Map<string, (reading: Reading) => void>();
const prepared = new WeakSet<Connection>();
const counters = `show session status like 'Handler_read%'`;

let owner = mysql.Connection.prototype as unknown as { query: Query };
while (!Object.hasOwn(owner, 'query')) owner = Object.getPrototypeOf(owner) as typeof owner;
const { query } = owner;

// A connection sends its commands in order, so the counters are read just before and after the statement.
owner.query = function (...args) {
  const report = reporters.get(this.config.database ?? '');
  const [statement, callback] = [args[0], args.at(-1)];
  if (report === undefined || typeof statement !== 'string' || !/\b(from|update)\b/.test(statement)) {
    return query.apply(this, args);
  }
  if (!prepared.has(this)) {
    prepared.add(this);
    // The counters miss the index entries that the storage engine filters out itself.
    query.call(this, `set optimizer_switch = 'index_condition_pushdown=off'`, () => {});
  }

  const count = (then: (rows: number) => void) =>
    query.call(this, counters, (_: unknown, rows: RowDataPacket[] = []) => {
      then(rows.reduce((sum, row) => sum + Number(row.Value), 0));
    });
  let before = 0;
  let answer: unknown[];

  count(rows => (before = rows));
  const sent = query.call(this, ...args.slice(0, -1), (...given: unknown[]) => (answer = given));
  count(after => {
    report({ statement: withoutHints(statement), cost: after - before, rows: after - before });
    (callback as (...given: unknown[]) => void)(...answer);
  });

  return sent;
};

function withoutHints(statement: string): string {
  return statement.replace(/\/\*.*?\*\/ ?/g, '').replace(/ force index \(\w+\)/g, '');
}
