import { databaseOf } from '../../src/entities/database-of.ts';
import type { TestOrm } from './orm.ts';
import { until } from './until.ts';

/**
 * Resolves when at least the given number of sessions wait for a lock in this database. Not for SQLite.
 * @returns how many it saw. Assert on this number, because InnoDB's next report can omit a session that is still blocked.
 */
export async function untilBlocked(orm: TestOrm, sessions = 1): Promise<number> {
  let waiting = 0;
  await until(async () => (waiting = await countLockWaits(orm)) >= sessions);

  return waiting;
}

export async function countLockWaits(orm: TestOrm): Promise<number> {
  const em = orm.em.fork({ disableContextResolution: true });

  const onPostgresql = (): Promise<unknown[]> =>
    em.execute(`select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`);
  // `information_schema.innodb_trx` is a cache that isn't refreshed while anybody polls it.
  const onMysql = async () => {
    const own = await em.execute('select id from information_schema.processlist where db = database()');
    const [report] = await em.execute('show engine innodb status');
    const transactions = (report!.Status as string).split('---TRANSACTION').slice(1);

    return own.filter(({ id }) =>
      transactions.some(text => /^LOCK WAIT/m.test(text) && text.includes(` thread id ${id},`)),
    );
  };
  const waiting = databaseOf(em.getPlatform()) === 'mysql' ? onMysql : onPostgresql;

  return (await waiting()).length;
}
