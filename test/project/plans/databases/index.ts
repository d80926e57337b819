import { drivers, isMysql, type Driver } from '../../../support/orm.ts';
import type { Database } from '../database.ts';

/** The databases under test. Only their modules are loaded. */
export const databases: Array<{ driver: Driver; database: Database }> = [];

for (const driver of drivers) {
  const database = isMysql(driver)
    ? (await import('./mysql.ts')).databaseOn(driver)
    : ((await import(`./${driver}.ts`)) as { database: Database }).database;
  databases.push({ driver, database });
}
