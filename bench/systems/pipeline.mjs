// The workloads from a message to its job's effect. Each system's part is in pipeline/.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { inParallel } from '../host/in-parallel.mjs';
import { quantile, range } from '../measure/numbers.mjs';
import { createPaymentTable, orderPaid, Payment } from './pipeline/payments.mjs';

const moduleOf = ({ system }) => import(`./pipeline/${system}.mjs`);

export async function ormOptions(shape) {
  const { entities = [], ...options } = (await (await moduleOf(shape)).ormOptions?.(shape)) ?? {};
  return { ...options, entities: [Payment, ...entities] };
}

export async function open(shape) {
  const { orm, callers } = shape;
  const effects = counter();
  const system = await (await moduleOf(shape)).open({ ...shape, onEffect: effects.increment });
  const ids = [];
  let stream;
  let unsubscribe;

  return {
    async prepare() {
      await orm.em.execute(createPaymentTable);
      await system.prepare?.();
    },

    async consume({ count }) {
      await inParallel(callers, addIds(count), system.consume);
      return { done: count };
    },

    async startJobs(warmUps = 0) {
      await system.startJobs(ids);
      await effects.until(warmUps);
    },
    finishJobs,

    async openStream(servers) {
      const { openStream } = await import('../messaging/brokers.mjs');
      stream = await openStream(servers);
    },

    /** Stops the consumer first, so that the messages wait in the broker. */
    async publishBacklog(count) {
      await unsubscribe?.();
      await inParallel(100, addIds(count), id => stream.publish(orderPaid(id)));
    },

    async drainBroker() {
      const finished = finishJobs();
      unsubscribe = await system.subscribe(stream.address);
      return finished;
    },

    async publishSingly({ count, gapMs }) {
      const latencies = [];
      while (latencies.length < count) {
        await sleep(gapMs);
        const [id] = addIds(1);
        const startedAt = performance.now();
        await Promise.all([stream.publish(orderPaid(id)), finishJobs()]);
        latencies.push(performance.now() - startedAt);
      }
      return { done: count, p50: quantile(latencies, 0.5), p95: quantile(latencies, 0.95) };
    },

    async checkEffects() {
      const booked = await orm.em.fork().count(Payment, { receipts: 1 });
      if (booked !== ids.length) throw new Error(`Only ${booked} of ${ids.length} payments were booked exactly once.`);
    },

    unsubscribe: () => unsubscribe(),
    sampleHeap: system.sampleHeap,
    close: async () => system.close?.(),
  };

  function addIds(count) {
    const added = range(count).map(() => randomUUID());
    for (const id of added) ids.push(id);
    return added;
  }

  async function finishJobs() {
    const done = ids.length - effects.value();
    await effects.until(ids.length);
    return { done };
  }
}

/** A count that one caller at a time can wait for. */
function counter() {
  let value = 0;
  let waiter;

  return {
    value: () => value,
    increment: () => {
      if (++value === waiter?.count) waiter.resolve();
    },
    async until(count) {
      if (value < count) await new Promise(resolve => (waiter = { count, resolve }));
    },
  };
}
