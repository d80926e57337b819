import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import pg from 'pg';

/** A prime, so that the samples don't keep step with the messages. */
const connectionsEveryMs = 251;

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc');

/** Reads the server's statistics on a connection that they leave out. It reads no table, which would clean up its pages. */
export async function startSampler(url) {
  const client = new pg.Client({ connectionString: url });
  await client.connect();
  const query = async statement => (await client.query(statement)).rows;
  await query(`create extension pg_stat_statements; set pg_stat_statements.track = 'none'`);
  await query('select pg_stat_statements_reset()');

  /** Watches the connections until `endAt`, and then reads the rest. `messages` is how many arrive meanwhile. */
  async function sampleUntil(endAt, messages) {
    const connections = { open: 0, busy: 0 };
    while (performance.now() < endAt) {
      const [{ open, busy }] = await query(`
        select count(*)::int as open, count(*) filter (where state <> 'idle')::int as busy
        from pg_stat_activity
        where backend_type = 'client backend' and datname = current_database() and pid <> pg_backend_pid()`);
      connections.open = Math.max(connections.open, open);
      connections.busy = Math.max(connections.busy, busy);
      await sleep(Math.max(1, Math.min(connectionsEveryMs, endAt - performance.now())));
    }

    const [{ buffers }] = await query(
      'select sum(shared_blks_hit + shared_blks_read)::float as buffers from pg_stat_statements',
    );
    await query('select pg_stat_statements_reset()');
    const tables = await query(`
      select relname as name, n_live_tup::float as live, n_dead_tup::float as dead, pg_table_size(relid)::float as bytes
      from pg_stat_user_tables where relname like 'durable%' order by relname`);
    const indexes = await query(`
      select indexrelname as name, pg_relation_size(indexrelid)::float as bytes
      from pg_stat_user_indexes where relname like 'durable%' order by indexrelname`);
    collectGarbage();

    return { connections, buffers: buffers / messages, tables, indexes, heap: process.memoryUsage().heapUsed };
  }

  return { sampleUntil, stop: () => client.end() };
}
