/** MikroORM 6 lacks this package. Importing it through a variable keeps TypeScript from resolving its types. */
const packageName: string = '@mikro-orm/sql';

/** For `driverOptions`: SQLite by `node:sqlite`. MikroORM 7 only. */
export async function nodeSqlite(dbName: string): Promise<object> {
  const { NodeSqliteDialect } = (await import(packageName)) as { NodeSqliteDialect: new (file: string) => object };
  return new NodeSqliteDialect(dbName);
}
