// What a shop leaves in its database when its process is killed: rows in every state. For scripts/keep-release.mjs.
import { setTimeout as wait } from 'node:timers/promises';
import { defineJob, defineWorkflow, Jobs, PermanentError, SnoozeError } from '../dist/index.mjs';
import { nats } from '../dist/nats.mjs';
import { rawServers } from '../test/brokers/support/raw-queues.ts';

export const shop = 'shop/Zürich 🛍';
const work = defineJob()({ name: 'order.work', retry: { base: '5m', jitter: 0 } });
const signalled = defineWorkflow()({ name: 'order.work', signals: { decision: true } });
const careful = defineJob()({
  name: 'order.work',
  version: '2',
  onInterrupt: 'requeue',
  timeout: '5m',
  maxAttempts: 3,
});
const clock = { now: () => Date.UTC(2026, 11, 24, 12) * 1000 };
const silent = { info() {}, warn() {}, error() {} };
const forEver = () => new Promise(() => {});

Error.stackTraceLimit = 0; // errors are stored with their stacks, which tell of the machine

/** Returns when everything is stored. What runs then never ends. */
export async function fill(orm) {
  const options = { orm, clock, logger: silent, notifications: false, unitOfWork: { retry: { jitter: 0 } } };
  const jobs = new Jobs(options);
  const submit = (definition, id, more = {}) =>
    jobs.submit(definition.create({ text: `“${id}” 漢字 🎁` }, { id, scope: shop, ...more }));

  await runSome(jobs, submit);
  await leaveSome(jobs, submit);
  await useSettings(jobs);
  await crash(new Jobs(options), submit, 'leased', { lease: '60s', name: 'kiosk-2' });
  await crash(new Jobs(options), submit, 'unleased', { lease: false, name: 'kiosk-3' });
  await lookAfterCrashes(jobs);
  await awaitSome(submit);
  await claimAndDie(jobs, submit);
  await relayMessages(jobs, orm);
  await storeDeadLetters(jobs);
  await exchangeMessages(jobs);
}

/** By an executor that stops in order. */
async function runSome(jobs, submit) {
  await submit(work, 'succeeded', {
    priority: 5,
    subject: 'order:1/ü',
    metadata: { by: 'kiosk-1', 'order-1': 'ü' },
    trace: { traceParent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01', traceState: 'vendor=1' },
  });
  await submit(careful, 'failed');
  await submit(work, 'exhausted', { maxAttempts: 1, queue: 'mail' });
  const retry = { base: '3m', jitter: 0, lifetime: '3d' };
  await submit(work, 'retrying', { metadata: { once: 'charge:order-1' }, retry });
  await submit(work, 'snoozed');
  await submit(careful, 'repaired');
  await submit(work, 'succeeded-without-attempt', { keep: 'job' });

  const executor = jobs.executor({ handlers: handlersOf(jobs), name: 'kiosk-1', concurrency: 1 });
  await executor.start();
  await until(async () => (await jobs.scope(shop).counts({ states: ['queued', 'running'] })).total === 2);
  await executor.stop();
}

async function leaveSome(jobs, submit) {
  const control = jobs.scope(shop);
  await submit(work, 'queued', { priority: -1, dedupe: { key: 'order-2/ü' }, timeout: '90s', retry: false });
  await submit(work, 'paused', { queue: 'reports' });
  await submit(signalled, 'scheduled', { notBefore: new Date('2026-12-25T08:30:00.123Z') });
  await control.signal(signalled, 'scheduled', 'decision', { by: 'desk@zürich' });
  await submit(work, 'cancelled', { dedupe: { key: 'order-3' } });
  await control.cancel('cancelled', { reason: 'no longer wanted – “sorry”', actor: 'desk@zürich' });
  const repaired = careful.create({ text: 'repaired ✔' }, { id: 'repaired', scope: shop });
  await control.resurrect('repaired', { repaired, priority: 7, queue: 'repairs', actor: 'desk@zürich' });
  await control.runAgain('succeeded', { copyId: 'copy', actor: 'desk@zürich' });
  await control.cancelBySubject('order:1/ü');
}

async function useSettings(jobs) {
  await jobs.queues.pause('reports', { actor: 'desk@zürich' });
  await jobs.queues.limit('mail', 2);
  await jobs.limits.set('carrier/süd', { concurrency: 3 }, { actor: 'desk@zürich' });

  const { recurring } = jobs.scope(shop);
  const nightly = careful.create(
    { text: 'count the cash' },
    { scope: shop, subject: 'till:1', metadata: { kind: 'nightly' } },
  );
  const weekly = work.create({ text: 'weekly' }, { scope: shop });
  await recurring.upsert('nightly', { cron: '30 2 * * *', timeZone: 'Europe/Zurich', overlap: 'skip', job: nightly });
  await recurring.upsert('weekly', { cron: '0 6 * * 1', missed: { upTo: 3 }, job: weekly });
  await recurring.runNow('nightly');
  await recurring.pause('weekly');
}

/** One job is cancelled and one interrupted, and one executor has lapsed. */
async function lookAfterCrashes(jobs) {
  await jobs.scope(shop).cancel('unleased-cancelled', { reason: 'too late …' });

  const interrupted = (await jobs.store.running({ limit: 100 })).filter(({ id }) => id === 'leased-interrupted');
  await jobs.store.recover(interrupted, { requeue: 'never', reason: 'shutdown' });

  const lapsed = { id: 'kiosk-0', name: 'kiosk-0', host: 'beta', leaseUntil: clock.now() - 1, metadata: {} };
  await jobs.store.register(lapsed);
  await jobs.store.recoverLapsed(100);
}

async function awaitSome(submit) {
  const after = (...ids) => ({ after: ids.map(id => ({ scope: shop, id })) });
  await submit(work, 'awaiting', after('succeeded', 'scheduled'));
  await submit(careful, 'awaiting-interrupted', after('leased-interrupted'));
  await submit(work, 'awaiting-child', after('awaiting'));
}

function handlersOf(jobs) {
  const run = async job => {
    if (job.id === 'succeeded-without-attempt') return;
    job.log('label printed ✓');
    job.progress(job.id === 'succeeded' ? 100 : 40, 'packed ✓');
    if (job.metadata.once) await job.once(job.metadata.once, { ttl: '90d' }, async () => ({ receipt: 'receipt № 7' }));
    if (job.id === 'succeeded') return 'receipt/№-7';
    if (job.id === 'snoozed') throw new SnoozeError('1d');

    throw job.version === '2' ? new PermanentError('the address is unknown ✗') : new Error(`the printer says 'empty'`);
  };

  return [jobs.handler(work, run), jobs.handler(careful, run)];
}

/** An executor that is at work when the process ends. */
async function crash(jobs, submit, queue, options) {
  await submit(work, `${queue}-held`, { queue });
  await submit(careful, `${queue}-requeued`, { queue });
  await submit(careful, `${queue}-once`, { queue, metadata: { once: `charge:${queue}` } });
  await submit(work, `${queue}-${queue === 'leased' ? 'interrupted' : 'cancelled'}`, { queue });

  let busy = 0;
  const goOn = () => (busy++, forEver());
  const run = job => (job.metadata.once ? job.once(job.metadata.once, { ttl: '90d' }, goOn) : goOn());
  const handlers = [jobs.handler(work, run), jobs.handler(careful, run)];
  await jobs.executor({ handlers, queues: [queue], concurrency: 8, progressInterval: '15s', ...options }).start();
  await until(() => busy === 4);

  const running = (await jobs.store.running({ limit: 100 })).filter(attempt => attempt.queue === queue);
  await jobs.store.progress(running.map(attempt => ({ ...attempt, value: 25, message: 'at work …' })));
}

/**
 * Dead letters that are stored, waiting for their replay, and unreadable, and a message that waits for the key of the
 * unreadable one. On NATS, their `ordinal` isn't a time.
 */
async function storeDeadLetters(jobs) {
  const { find, start } = rawServers.find(({ title }) => title === 'NATS');
  const server = await start(find());
  const queue = await server.declare('billing');
  const headers = { 'ordering-key': 'order:1/ü', traceparent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01` };
  for (const id of ['stored', 'replaying']) {
    const content = JSON.stringify({ order: `${id} ü` });
    await queue.send(JSON.stringify({ id, name: 'order.paid', version: '1', content }), headers);
  }
  const held = { 'ordering-key': 'order:2' };
  await queue.send('{}', held);
  await queue.send(JSON.stringify({ id: 'waiting', name: 'order.paid', version: '1', content: '{}' }), held);

  const read = delivery => ({ ...delivery.json(), tenant: Buffer.from('acme') });
  const broker = nats({ connection: { servers: server.url }, logger: silent });
  const consumer = await broker.consume(jobs, { ...queue.source, read }, () => {
    throw new PermanentError('no such order');
  });
  await until(() => queue.rejected() === 3);
  await until(async () => (await jobs.inbox.heldKeys()).keys[0]?.waiting.count === 1);
  await consumer.stop();
  await broker.close();
  await server.stop();
  await jobs.inbox.replay('replaying', 'billing', { outOfOrder: true });
}

/** Receipts in each state, and messages that wait for a relay. */
async function exchangeMessages({ unitOfWork }) {
  const message = id => ({ id, name: 'order.placed', version: '1', content: JSON.stringify({ order: `${id} ü` }) });
  const consume = (id, work) => unitOfWork.consume(message(id), 'shop', work);

  await consume('processed', async ({ outbox }) => {
    outbox.add(message('pending'), {
      destination: 'warehouse/süd',
      correlationId: 'processed',
      sendBefore: new Date('2027-01-01'),
    });
    outbox.add({ ...message('pending-2'), content: '12345678901234567890' });
  });
  await consume('failed', async () => {
    throw new Error('the warehouse is closed');
  });
  await consume('dead', async () => {
    throw new PermanentError('unreadable ␀');
  });
  await new Promise(resolve => void consume('processing', () => (resolve(), forEver())));
}

/** Outgoing messages that were sent, and refused permanently. */
async function relayMessages(jobs, orm) {
  const message = id => ({ id, name: 'order.shipped', version: '1', content: JSON.stringify({ order: id }) });
  await jobs.unitOfWork.execute(async ({ outbox }) => {
    for (const id of ['sent', 'refused']) outbox.add(message(id), { destination: 'carrier', key: id });
  });

  const publish = async messages =>
    messages.map(({ id }) => (id === 'sent' ? undefined : new PermanentError('no route')));
  const relay = jobs.relay({ transport: { publish } });
  await relay.start();
  await until(async () => (await jobs.outbox.counts()).pending === 0);
  await relay.stop();
  // The claim adds random jitter to this column, and both databases must hold the same rows.
  await orm.em.execute('update durable_outbox_message set next_send_at = created_at');
}

/** An executor that dies right after its claim. */
async function claimAndDie(jobs, submit) {
  const queue = 'claimed';
  await submit(work, 'claimed-held', { queue });
  await submit(careful, 'claimed-requeued', { queue });
  await submit(careful, 'claimed-without-attempt', { queue, keep: 'job' });

  const executorId = 'kiosk-4';
  const leaseUntil = clock.now() + 60_000_000;
  await jobs.store.register({ id: executorId, name: executorId, host: 'gamma', leaseUntil, metadata: {} });
  const definitions = [work, careful].map(({ name, version }) => ({ name, version }));
  await jobs.store.claim({ executorId, definitions, queues: [queue], limit: 10 });
}

async function until(isSo) {
  while (!(await isSo())) await wait(20);
}
