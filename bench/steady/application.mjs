import { EntitySchema, MikroORM } from '@mikro-orm/postgresql';
import { registerHooks } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { quantile } from '../measure/numbers.mjs';

const pruneEveryMs = 30_000;
const drainMs = 120_000;
/** One job in this many fails permanently. Failed jobs are kept by default, and each keeps index pages from being freed. */
export const failEvery = 100;

const Payment = new EntitySchema({
  name: 'Payment',
  properties: { id: { type: 'integer', primary: true, autoincrement: false }, bookings: { type: 'integer' } },
});

/** Starts a consumer, an executor and a relay on one ORM, with default options except for retention. */
export async function startApplication(url, { total, retention }) {
  const { defineJob, Job, jobEntities, Jobs, PermanentError } = await importWithFrequentPruning();
  const orm = await MikroORM.init({ clientUrl: url, entities: [Payment, ...jobEntities] });
  await orm.schema.create();
  const jobs = new Jobs({ orm, logger: { info() {}, warn: logUnexpected, error: logUnexpected } });
  const bookPayment = defineJob()({ name: 'payment.book' });

  const latencies = { consume: [], effect: [] };
  // Allocated at the start, so that the bookkeeping doesn't grow the heap.
  const sends = new Uint8Array(total);
  let declined = 0;

  const handler = jobs.handler(bookPayment, async job => {
    if ((job.payload.number + 1) % failEvery === 0) {
      declined++;
      throw new PermanentError('declined');
    }

    await job.transactional(async em => void (await em.findOneOrFail(Payment, job.payload.number + 1)).bookings++);
    latencies.effect.push(performance.now() - job.payload.dueAt);
  });
  const publish = async messages => messages.forEach(({ content }) => sends[JSON.parse(content).number]++);
  const executor = jobs.executor({ handlers: [handler], retention: { succeeded: retention } });
  const relay = jobs.relay({ transport: { publish }, retention });
  await executor.start();
  await relay.start();
  let pruning;
  const timer = setInterval(
    () => (pruning = jobs.unitOfWork.prune({ olderThan: retention, consumers: ['billing'] })),
    pruneEveryMs,
  );

  async function deliver(number, dueAt) {
    const id = crypto.randomUUID();
    const payload = { number, dueAt, orderId: id };
    const message = { id, name: 'order.paid', version: '1', content: JSON.stringify(payload) };

    const { outcome, error } = await jobs.unitOfWork.consume(message, 'billing', async unit => {
      unit.em.create(Payment, { id: number + 1, bookings: 0 });
      // The default id ascends, so a failed job outlives its neighbours in the primary keys.
      await unit.stage(bookPayment.create(payload));
      unit.outbox.add({ ...message, id: `${id}:paid`, name: 'payment.received' });
    });
    if (outcome !== 'processed') throw new Error(`Message ${number} ended as ${outcome}.`, { cause: error });
    latencies.consume.push(performance.now() - dueAt);
  }

  /** Returns the percentiles since the last call, in ms. */
  function takeLatencies() {
    const percentiles = values => ({ p50: quantile(values, 0.5) ?? NaN, p99: quantile(values, 0.99) ?? NaN });
    return { consume: percentiles(latencies.consume.splice(0)), effect: percentiles(latencies.effect.splice(0)) };
  }

  /** Waits for the remaining work, stops, and counts the effects that happened exactly once, and the failed jobs. */
  async function finish() {
    const deadline = performance.now() + drainMs;
    const jobsIn = state => orm.em.fork().count(Job, { state });
    while ((sends.includes(0) || (await jobsIn(['queued', 'running'])) > 0) && performance.now() < deadline) {
      await sleep(100);
    }

    clearInterval(timer);
    await Promise.all([executor.stop(), relay.stop(), pruning]);
    const [booked, failed] = [await orm.em.fork().count(Payment, { bookings: 1 }), await jobsIn(['failed'])];
    await orm.close();

    return { booked, failed, sent: sends.filter(count => count === 1).length };
  }

  return { deliver, takeLatencies, failedSoFar: () => declined, finish };
}

function logUnexpected(entry, message) {
  if (entry.failureReason !== 'permanent_error') console.error(message, entry);
}

/**
 * Executors and relays prune every ten minutes, which would be one cycle per run. No option sets that interval, so this
 * replaces the two constants while the build is loaded.
 */
async function importWithFrequentPruning() {
  const build = new URL('../dist/', import.meta.url).href;
  const interval = /(?<=const (?:pauseMs|pruneEveryMs)(?:\$\d+)? = )6e5\b/g;
  let replaced = 0;
  const hooks = registerHooks({
    load(url, context, next) {
      const loaded = next(url, context);
      if (!url.startsWith(build)) return loaded;

      const source = String(loaded.source);
      replaced += source.match(interval)?.length ?? 0;
      return { ...loaded, source: source.replace(interval, String(pruneEveryMs)) };
    },
  });
  const library = await import(`${build}index.mjs`).finally(() => hooks.deregister());
  if (replaced !== 2) throw new Error(`Expected 2 pruning intervals in the build, found ${replaced}.`);

  return library;
}
