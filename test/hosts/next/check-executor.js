// The executor inside Next.js, set up as docs/nextjs.md says.
import { jobMigrations } from 'mikro-orm-jobs/migrations';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { jobs, orm, startNext, until } from './support.js';

/** The handlers' requests by path. A job runs until its request is answered. */
const mails = new Map();
const mailServer = createServer((req, res) => mails.set(req.url, res));
await once(mailServer.listen(0, '127.0.0.1'), 'listening');
process.env.MAIL_URL = `http://127.0.0.1:${mailServer.address().port}`;

await checkShutdown();
await checkMigrationNames();
await checkHotReload();
mailServer.close();
await orm.close();

async function checkShutdown() {
  const next = await startNext('start');
  await order(next, 'running');
  const mail = await until(() => mails.get('/original/running'));
  const finishRequest = await openRequest(next);

  const exited = next.stop();
  await order(next, 'during-the-drain');
  void next.stop();
  await order(next, 'after-a-second-signal');
  mail.end();
  await until(() =>
    fetch(`http://127.0.0.1:${next.port}/orders`, { headers: { connection: 'close' } }).then(
      () => false,
      () => true,
    ),
  );
  await finishRequest('open');

  assert.equal(await exited, 143);
  assert.equal((await jobs.get('running')).state, 'succeeded');
  assert.equal((await jobs.get('open')).state, 'queued');
  await jobs.scope('').cancelAll({}, { limit: 'all' });
  console.log('ok: SIGTERM lets a running job and an open request finish');
}

async function checkMigrationNames() {
  const rows = await orm.em.fork().execute('select name from mikro_orm_migrations');

  assert.deepEqual(
    new Set(rows.map(({ name }) => name)),
    new Set([...jobMigrations.map(({ name }) => name), 'CreateOrders']),
  );
  console.log('ok: migrations keep their names in a minified build');
}

async function checkHotReload() {
  const source = fs.readFileSync('lib/receipts.ts', 'utf8');
  process.once('exit', () => fs.writeFileSync('lib/receipts.ts', source));
  const next = await startNext('dev');
  const executorIds = async () => (await jobs.admin.executors()).map(({ id }) => id);
  await order(next, 'before');
  const running = await until(() => mails.get('/original/before'));
  const old = await executorIds();

  fs.writeFileSync('lib/receipts.ts', source.replace('/original/', '/edited/'));
  await until(async () => {
    await fetch(`http://127.0.0.1:${next.port}/orders`);
    return (await executorIds()).some(id => !old.includes(id));
  });
  await order(next, 'after');
  (await until(() => mails.get('/edited/after'))).end();
  running.end();

  await until(async () => (await executorIds()).every(id => !old.includes(id)));
  assert.equal((await jobs.get('before')).state, 'succeeded');
  await until(async () => (await jobs.get('after')).state === 'succeeded');
  await next.stop();
  console.log('ok: `next dev` runs the edited handler, and the old executor finishes its job and stops');
}

async function order(next, id) {
  const finishRequest = await openRequest(next);
  await finishRequest(id);
}

/** Resolves once the server has accepted a request on a new connection. The returned function sends its body. */
async function openRequest({ port }) {
  const req = request(`http://127.0.0.1:${port}/orders`, {
    method: 'POST',
    agent: false,
    headers: { expect: '100-continue' },
  });
  await once(req, 'continue');

  return async body => {
    const [response] = await once(req.end(body), 'response');
    assert.equal(await text(response), 'placed');
  };
}
