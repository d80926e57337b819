// Runs on the oldest supported versions of MikroORM, which `ORM_VERSION` names.
import { MikroORM } from '@mikro-orm/postgresql';
import { defineJob, jobEntities, Jobs } from 'mikro-orm-jobs';
import assert from 'node:assert/strict';
import { after, test } from 'node:test';

const version = process.env.ORM_VERSION;
const poolSize = 4;
const options = { clientUrl: process.env.DATABASE_URL, entities: [...jobEntities] };
const work = defineJob()({ name: 'work' });

const admin = await MikroORM.init(options);
await (admin.schema.createSchema ?? admin.schema.create).call(admin.schema);
await admin.em.execute('create table effect (id text primary key)');
after(() => admin.close());

test('a staged job commits its effect, and the tables match the entities', async t => {
  const { orm, jobs } = await start(t, job => {
    return job.transactional(async em => void (await em.execute('insert into effect values (?)', [job.id])));
  });

  await orm.em.fork().transactional(em => jobs.stage(em, work.create({}, { id: 'staged' })));

  assert.equal((await jobs.wait('staged', { timeout: '60s' })).state, 'succeeded');
  assert.equal((await orm.em.fork().findOneOrFail(jobEntities[0], { id: 'staged' })).attemptCount, 1);
  assert.deepEqual(await admin.em.execute('select id from effect'), [{ id: 'staged' }]);
  assert.equal((await orm.schema.getUpdateSchemaSQL({ wrap: false, dropTables: false })).trim(), '');
});

test('the pool survives backends that are terminated inside job.transactional()', async t => {
  const { jobs } = await start(t, job => (job.payload.cut ? job.transactional(terminateBackend) : undefined));

  for (const cut of [...Array(poolSize + 2).fill(true), false]) {
    const { job } = await jobs.submit(work.create({ cut }, { maxAttempts: 1 }));
    const { state } = await jobs.wait(job.id, { timeout: '60s' });

    assert.equal(state === 'succeeded', !cut);
  }
});

test('the pool survives backends that are terminated inside a unit of work, also after a reconnect', async t => {
  const { orm, jobs } = await start(t);

  for (let round = 0; round < 2; round++) {
    for (let cut = 0; cut < poolSize + 2; cut++) {
      await assert.rejects(jobs.unitOfWork.execute(({ em }) => terminateBackend(em)));
    }
    assert.deepEqual(await orm.em.execute('select 1 as one'), [{ one: 1 }]);
    await orm.close();
    await orm.connect();
  }
});

test('the process survives an idle connection that is terminated', async t => {
  const { orm, jobs } = await start(t);
  await jobs.unitOfWork.execute(async () => {});

  const [{ pid }] = await orm.em.execute('select pg_backend_pid() as pid');
  await terminate(pid);

  // The pool may lend the connection twice more: before it has read the server's error, and before the socket closes.
  const unit = () => jobs.unitOfWork.execute(async () => {});
  await unit().catch(unit).catch(unit);
});

test('new Jobs() warns on 7.0 only, and names 7.2', async t => {
  const { warnings } = await start(t);

  assert.deepEqual(
    warnings.map(({ event, limitation, message }) => [event, limitation, message.includes('7.2')]),
    version.startsWith('7.0.') ? [['orm_outdated', 'statement_cancellation', true]] : [],
  );
});

test('a timeout cancels the running statement on 7.1', { skip: !version.startsWith('7.1.') }, async t => {
  const { jobs } = await start(t, job => job.transactional(em => em.execute('select pg_sleep(600)')));

  const { job } = await jobs.submit(work.create({}, { timeout: '1s', maxAttempts: 1 }));

  assert.equal((await jobs.wait(job.id, { timeout: '60s' })).state, 'failed');
  await untilNoBackend(`wait_event = 'PgSleep' and datname = current_database()`);
});

async function start(t, handle) {
  const orm = await MikroORM.init({ ...options, pool: { min: 0, max: poolSize } });
  const warnings = [];
  const logger = { info() {}, warn: (fields, message) => warnings.push({ ...fields, message }), error() {} };
  const jobs = new Jobs({ orm, logger });
  const executor = handle && jobs.executor({ handlers: [jobs.handler(work, handle)], concurrency: 1 });
  t.after(async () => {
    await executor?.stop();
    await orm.close();
  });
  await executor?.start();

  return { orm, jobs, warnings };
}

async function terminateBackend(em) {
  const [{ pid }] = await em.execute('select pg_backend_pid() as pid');
  await terminate(pid);
  await em.execute('select 1');
}

async function terminate(pid) {
  await admin.em.execute('select pg_terminate_backend(?)', [pid]);
  await untilNoBackend(`pid = ${pid}`);
}

async function untilNoBackend(condition) {
  let backends;
  do {
    backends = await admin.em.execute(`select 1 from pg_stat_activity where ${condition}`);
  } while (backends.length > 0);
}
