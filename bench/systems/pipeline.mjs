// The workloads from a message to its job's effect. Each system's part is in pipeline/.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { chunksOf, inParallel } from '../host/in-parallel.mjs';
import { heapSampler } from '../measure/heap.mjs';
import { median, range } from '../measure/numbers.mjs';
import { timed } from '../measure/timed.mjs';
import { createPaymentTable, orderPaid, Payment } from './pipeline/payments.mjs';

const moduleOf = ({ system }) => import(`./pipeline/${system}.mjs`);

export async function ormOptions(shape) {
  const { entities = [], ...options } = (await (await moduleOf(shape)).ormOptions?.(shape)) ?? {};
  return { ...options, entities: [Payment, ...entities] };
}

export async function open(shape) {
  const { orm, callers, size, natsUrl, kafkaAddress } = shape;
  const effects = counter();
  const system = await (await moduleOf(shape)).open({ ...shape, onEffects: effects.add });
  const stream = natsUrl && (await (await import('../messaging/brokers.mjs')).openStream(natsUrl));
  const allEffects = () => effects.until(sent);
  const withJobs = work => during(system.startJobs(), work);
  const withConsumer = work => during(system.subscribe(stream.address), work);
  const withJobsAndConsumer = work => withJobs(() => withConsumer(work));
  const publish = count => inParallel(Math.min(count, 100), newIds(count), id => stream.publish(orderPaid(id)));
  let sent = 0;

  return {
    async prepare() {
      await orm.em.execute(createPaymentTable);
      await system.prepare?.();
    },

    consume: ({ count, profileFile }) => timed(count, () => consume(count), profileFile),

    // The clock starts after the executor and the consumer have, because an application starts them only once.
    runJobs: ({ profileFile }) => withJobs(() => timed(sent - effects.value(), allEffects, profileFile)),

    // The executor starts first, so that the maintenance that follows its start overlaps the untimed publishing.
    drainBroker: ({ count, profileFile }) =>
      withJobs(async () => {
        await publish(count);
        return withConsumer(() => timed(count, allEffects, profileFile));
      }),

    // The rig has published the backlog. The clock starts at the first record, because joining a group takes long.
    drainKafka: ({ count, profileFile }) =>
      withJobs(() => {
        sent += count;
        const firstRecord = Promise.withResolvers();
        const measured = firstRecord.promise.then(() => timed(count, allEffects, profileFile));
        return during(system.subscribeToKafka(kafkaAddress, firstRecord.resolve), () => measured);
      }),

    publishSingly: ({ count, gapMs }) =>
      withJobsAndConsumer(async () => {
        // The first messages compete with the work that an executor does when it starts.
        const untimed = 4;
        const latencies = [];
        while (latencies.length < untimed + count) {
          await sleep(gapMs);
          const startedAt = performance.now();
          await Promise.all([publish(1), allEffects()]);
          latencies.push(performance.now() - startedAt);
        }
        return { done: latencies.length, p50: median(latencies.slice(untimed)) };
      }),

    /** One consumer and one executor stay up, so that whatever they retain adds up. Samples find them idle. */
    samplePipelineHeap: ({ count }) =>
      withJobsAndConsumer(async () => {
        const heap = heapSampler(count);
        const step = Math.ceil(count / 40);
        for (let done = 0; done < count; done += step) {
          await publish(step);
          await allEffects();
          if (done === 0) await orm.em.execute('analyze');
          heap.advance(step);
        }
        return heap.result();
      }),

    async checkEffects() {
      for (const rows of ['payment where receipts = 1', ...(system.rowsPerMessage ?? [])]) {
        const [{ count }] = await orm.em.execute(`select count(*)::int from ${rows}`);
        if (count !== sent) throw new Error(`${shape.name} left ${count} rows in ${rows}, for ${sent} messages.`);
      }
    },

    sampleHeap: system.sampleHeap,
    close: () => Promise.all([system.close?.(), stream?.close()]),
  };

  function consume(count) {
    const ids = newIds(count);
    if (size === undefined) return inParallel(callers, ids, system.consume);
    return inParallel(callers, chunksOf(ids, size), system.consumeBatch);
  }

  function newIds(count) {
    sent += count;
    return range(count).map(() => randomUUID());
  }
}

/** @param starting resolves to the function that stops what it has started */
async function during(starting, work) {
  const stop = await starting;
  return work().finally(stop);
}

/** A count that one caller at a time can wait for. */
function counter() {
  let value = 0;
  let waiter;

  return {
    value: () => value,
    add: count => {
      value += count;
      if (value >= waiter?.count) waiter.resolve();
    },
    async until(count) {
      if (value < count) await new Promise(resolve => (waiter = { count, resolve }));
    },
  };
}
