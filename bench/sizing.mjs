/*
 * The counts behind docs/sizing.md: bytes per row, and what its autovacuum settings do in tables with a long history.
 *
 *   npm run bench -- sizing
 */
import { MikroORM } from '@mikro-orm/postgresql';
import { setTimeout as sleep } from 'node:timers/promises';
import { inFreshDatabase, run } from './database/databases.mjs';
import { startServer } from './database/server.mjs';
import { range } from './measure/numbers.mjs';
import { format, table } from './report/table.mjs';
import { startApplication } from './steady/application.mjs';

const messages = 8000;
const vacuumEvery = 200;
const history = 480_000;
/** Four such rows fill a page without being compressed. Gaps would scatter the backlog over the whole table. */
const paddedRowBytes = 2016;
const backlog = 15_000;
const probes = 100;
const polledTables = ['durable_job', 'durable_outbox_message'];

// Nothing here is timed, so neither commits nor autovacuum need to wait.
const server = await startServer({
  shared_preload_libraries: 'pg_stat_statements',
  fsync: 'off',
  autovacuum_naptime: '1s',
  autovacuum_vacuum_cost_delay: '0',
});
const query = (...statements) => run(server.url, 'sizing', ...statements);
try {
  await inFreshDatabase(server.url, 'sizing', async url => {
    await query('create extension pg_stat_statements');
    await measureRows(url);
    await measureVacuum(url);
  });
} finally {
  await server.stop();
}

async function measureRows(url) {
  const application = await startApplication(url, { total: messages, retention: '30d' });
  for (let number = 0; number < messages; number += 4) {
    await Promise.all(range(4).map(offset => application.deliver(number + offset, performance.now())));
    if (number % vacuumEvery === 0) await query('vacuum (index_cleanup on)');
  }
  await application.finish();

  const rows = await query(`
    select relname, pg_table_size(relid) / ${messages} as heap, pg_indexes_size(relid) / ${messages} as indexes,
           pg_total_relation_size(relid) / ${messages} as total, round(n_tup_upd / ${messages}.0, 1) as updates
    from pg_stat_user_tables where relname like 'durable%' and n_tup_ins > ${messages / 2} order by relname`);
  console.log(
    `${table(['Per row of', 'Table, bytes', 'Indexes, bytes', 'Total, bytes', 'Updates'], rows.map(Object.values), 1)}\n`,
  );
}

async function measureVacuum(url) {
  const { defineJob, jobEntities, Jobs } = await import('./dist/index.mjs');
  const orm = await MikroORM.init({ clientUrl: url, entities: jobEntities });
  const jobs = new Jobs({ orm });
  const empty = defineJob()({ name: 'empty' });
  let unfinished = 0;

  const add = count => {
    unfinished += 2 * count;
    return jobs.unitOfWork.execute(async ({ stage, outbox }) => {
      await stage(range(count).map(() => empty.create({})));
      range(count).forEach(() => outbox.add({ id: crypto.randomUUID(), name: 'empty', version: '1', content: '{}' }));
    });
  };
  const finished = () => until(() => unfinished <= 0);
  const withWorkers = async work => {
    const executor = jobs.executor({ handlers: [jobs.handler(empty, () => void unfinished--)] });
    const relay = jobs.relay({ transport: { publish: async batch => void (unfinished -= batch.length) } });
    await Promise.all([executor.start(), relay.start()]);
    return work().finally(() => Promise.all([executor.stop(), relay.stop()]));
  };
  const trickle = async count => {
    for (let n = 0; n < count; n++) {
      await add(1);
      await finished();
      await sleep(50);
    }
  };
  const probe = title =>
    withWorkers(async () => {
      // The first scan after a backlog also visits each dead row, once.
      await trickle(20);
      await query('select pg_stat_statements_reset()');
      await trickle(probes);
      const [{ ofJob, ofMessage }] = await query(`
      select sum(shared_blks_hit + shared_blks_read) filter (where query like '%durable_job%') as "ofJob",
             sum(shared_blks_hit + shared_blks_read) filter (where query like '%durable_outbox%') as "ofMessage"
      from pg_stat_statements`);
      return [title, format(ofJob / probes), format(ofMessage / probes)];
    });

  await addHistory();
  const rows = [await probe('Before the backlog')];
  for (let added = 0; added < backlog; added += 500) await add(500);
  await withWorkers(finished);
  rows.push(await probe('After it, with the default settings'));
  for (const setting of ['autovacuum_vacuum_scale_factor = 0.01', 'vacuum_index_cleanup = on']) {
    for (const name of polledTables) await autovacuumWith(name, setting);
    rows.push(await probe(`After an autovacuum that adds \`${setting}\``));
  }
  await orm.close();

  console.log(table(['State', 'Buffers per job', 'Buffers per outbox message'], rows, 1));
}

/** Copies the finished rows. Padding gives the tables the pages of a longer history, and those decide on index cleanup. */
async function addHistory() {
  for (const [name, padded] of [
    ['durable_job', 'payload'],
    ['durable_outbox_message', 'document'],
  ]) {
    const columns = await query(
      `select column_name from information_schema.columns where table_name = '${name}' order by ordinal_position`,
    );
    const changed = {
      id: `lpad((row_number() over ())::text, length(id), '0')`,
      [padded]: `${padded} || repeat(' ', ${paddedRowBytes} - pg_column_size(${name}.*))`,
    };
    const values = columns.map(({ column_name: column }) => changed[column] ?? column);
    await query(
      `insert into ${name} select ${values.join(', ')} from ${name}, generate_series(1, ${history / messages})`,
    );
  }
  await query('vacuum (analyze, index_cleanup on)');
}

/** A vacuum that skips the indexes resets the count of dead rows, so `analyze` has to find them again. */
async function autovacuumWith(name, setting) {
  const count = async () =>
    (await query(`select autovacuum_count from pg_stat_user_tables where relname = '${name}'`))[0].autovacuum_count;
  const before = await count();
  await query(`alter table ${name} set (${setting})`, `analyze ${name}`);
  await until(async () => (await count()) !== before, 500);
}

async function until(condition, everyMs = 5) {
  const deadline = performance.now() + 300_000;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`Timed out waiting for ${condition}`);
    await sleep(everyMs);
  }
}
