import { defineJob } from '../../../../src/index.ts';
import { book, count, record, type Effect } from './ledger.ts';
import { chance, cronSeconds, destination, occurrenceOf, oneOf, requeue, type Features, type Shop } from './shop.ts';

class Withdrawn extends Error {}

const charge = defineJob<{ order: string }>()({ name: 'charge', ...requeue });
const receipt = defineJob<{ order: string }>()({ name: 'receipt', ...requeue });
const flaky = defineJob<{ order: string }>()({ name: 'flaky', ...requeue });
const refund = defineJob<{ order: string }>()({ name: 'refund', ...requeue });
const notice = defineJob<{ order: string }>()({ name: 'notice', ...requeue });
const tick = defineJob<object>()({ name: 'tick', ...requeue });
/** Staged by the consumer of an order's message. */
export const ship = defineJob<{ order: string }>()({ name: 'ship', ...requeue });
/** These have the default `onInterrupt`, so they wait for the operator after a crash. */
const tasks = Array.from({ length: 180 }, (_, n) => defineJob<object>()({ name: `task.${n}`, queue: `q${n % 5}` }));
const scopes = ['acme', 'globex'];

export function baseFeatures(shop: Shop): Features {
  const { jobs, fork, prunesReceipts } = shop;

  return {
    handlers: handlersOf(shop),
    schedule: () =>
      jobs.recurring.upsert('tick', {
        cron: `*/${cronSeconds} * * * * *`,
        job: tick.create({}),
        missed: { upTo: 1000 },
      }),
    serve: async order => {
      await placeOrder(shop, order).catch((error: unknown) => {
        if (!(error instanceof Withdrawn)) throw error;
      });
      if (chance(0.15)) await cancelOrder(shop, order);
      await submit(shop, order);
    },
    operate: async () => {
      const held = { states: ['interrupted'], names: tasks.map(({ name }) => name) } as const;
      const { affected } = await jobs.deadLetters.resurrect(held, { limit: 'all', actor: 'operator' });
      if (affected > 0) await record(fork(), 'observed', ['resurrect', '', affected]);
      // Each killed relay delays a resend by up to two minutes, and a copy that outlives its receipt is handled again.
      const overdue = `durable_outbox_message where created_at < ${(Date.now() - 7 * 60_000) * 1000}`;
      if (prunesReceipts && (await count(fork(), overdue)) === 0) {
        await jobs.unitOfWork.prune({ olderThan: '8m', consumers: [destination] });
      }
    },
  };
}

function handlersOf({ jobs, work }: Shop): Features['handlers'] {
  return [
    ...[charge, receipt, flaky, refund, ship].map(definition =>
      jobs.handler(definition, async job => {
        if (definition === flaky && job.attempt === 1) throw new Error('a planned failure');
        if (definition === receipt) job.progress(50);
        await work(job.id);
        await job.transactional(em => book(em, job.name, job.payload.order));
      }),
    ),
    ...tasks.map(definition =>
      jobs.handler(definition, async job => {
        await work(`${job.scope}/${job.id}`);
        await job.transactional(em => book(em, job.name, `${job.scope}/${job.id}`));
      }),
    ),
    // Without a transaction, the outcome is settled in a batch, and each attempt may book.
    jobs.handler(notice, job => book(job.em, job.name, job.payload.order, job.attempt)),
    jobs.handler(tick, async job => {
      const occurrence = await occurrenceOf(jobs, job.id);
      await job.transactional(em => book(em, job.name, occurrence));
    }),
  ];
}

function placeOrder({ jobs, fork, hasBroker }: Shop, order: string): Promise<void> {
  const first = charge.create({ order }, { id: `${order}:charge` });
  const ofOrder = [
    first,
    receipt.create({ order }, { after: [first] }),
    ...(chance(0.3) ? [flaky.create({ order })] : []),
  ];
  // The same id in two scopes means two jobs.
  const ofScopes = scopes.map(scope => oneOf(tasks).create({}, { scope, id: order }));
  const kinds = [...ofOrder.map(({ name }) => name), ...(hasBroker ? ['message', ship.name] : [])];

  return fork().transactional(async em => {
    await record(
      em,
      'expected',
      ...kinds.map((kind): Effect => [kind, order]),
      ...ofScopes.map(({ name, scope }): Effect => [name, `${scope}/${order}`]),
    );
    await jobs.stage(em, [...ofOrder, ...ofScopes]);
    if (hasBroker) {
      const message = { id: order, name: 'order.placed', version: '1', content: order };
      await jobs.outbox.add(em, message, { destination, key: chance(0.5) ? order.slice(0, 2) : null });
    }
    if (chance(0.1)) throw new Withdrawn();
  });
}

function cancelOrder({ jobs, fork }: Shop, order: string): Promise<void> {
  return fork().transactional(async em => {
    const answer = await jobs.in(em).cancel(`${order}:charge`);
    if (answer !== 'cancelled' && answer !== 'requested') return;

    await record(em, 'cancelled', [charge.name, order], [receipt.name, order]);
  });
}

async function submit({ jobs, fork }: Shop, order: string): Promise<void> {
  const definition = oneOf([refund, notice]);
  const keep = oneOf(['everything', 'job', 'nothing'] as const);

  await record(fork(), 'offered', [definition.name, order]);
  await jobs.submit(definition.create({ order }, { keep }));
  await record(fork(), 'expected', [definition.name, order]);
  if (keep === 'nothing') await record(fork(), 'observed', ['keep', order]);
}
