import { databaseOf } from '../../src/entities/database-of.ts';
import type { TestOrm } from './orm.ts';

/** Executes a statement that may use `||`, names in double quotes and deep recursion, which MySQL lacks by default. */
export async function executeStandardSql(orm: TestOrm, sql: string): Promise<unknown> {
  if (databaseOf(orm.em.getPlatform()) !== 'mysql') {
    return orm.em.fork().execute(sql);
  }

  const settings = (mode: string, depth: string) =>
    `set sql_mode = ${mode} /*!80000 , cte_max_recursion_depth = ${depth} */ /*M! , max_recursive_iterations = ${depth} */`;

  return orm.em.fork().transactional(async em => {
    await em.execute('set @sql_mode = @@sql_mode');
    await em.execute(settings(`concat(@@sql_mode, ',PIPES_AS_CONCAT,ANSI_QUOTES')`, '10000000'));
    try {
      return await em.execute(sql);
    } finally {
      await em.execute(settings('@sql_mode', 'default'));
    }
  });
}
