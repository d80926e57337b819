import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import * as library from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { sendWebhook, type Webhook } from '../../../src/transports/webhook/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { chargeCard, mailer, open, Order, Payment, sendReceipt, type Opened } from '../docs/support/shop.ts';

type Handler = library.RegisteredHandler<Opened['em']>;
type Keyed = { readonly idempotencyKey: string };

const scopes = ['', 'acme', 'bolt'];
const id = 'order-1:charge';

let shop: Opened;

beforeEach(async () => {
  shop = await open(() => {});
});
afterEach(() => shop.orm.close());

test.each([
  ['transactions', 'new Payment(', 'chargeCard'],
  ['idempotency', 'job.once(', 'chargeCard'],
  ['retries', 'bank.charge(', 'collect'],
  ['failure-jobs', 'const chargeOrder', 'chargeOrder'],
  ['steps', 'const fulfil', 'fulfil'],
  ['signals', 'const subscription', 'subscription'],
  ['testing', 'const pay =', 'pay'],
  ['sagas', 'const checkout', 'checkout'],
  ['sagas', 'const booking', 'booking'],
  ['sagas', 'const place', 'place'],
])('the sample of docs/%s.md with `%s` charges each tenant that has the same job id', async (page, text, name) => {
  const { definition, charges, drain } = await load(page, [text], name);
  await submitInEachScope(definition, { orderId: 'order-1', rooms: ['101'] });

  await drain();

  expect(charges.size).toBe(scopes.length);
});

test("the cancel job of docs/sagas.md undoes only its own tenant's charge and rooms", async () => {
  const { definition, charges, rooms, drain } = await load('sagas', ['const booking', 'handleUndo'], 'booking');
  await shop.jobs.submit(definition.create({ orderId: 'order-1', rooms: ['101'] }, { scope: 'acme', id }));
  await drain();
  await shop.jobs.submit(definition.create({ orderId: 'order-1', rooms: ['102', 'taken'] }, { scope: 'bolt', id }));

  await drain();

  expect(await shop.jobs.scope('bolt').get(id)).toMatchObject({ state: 'cancelled' });
  expect([[...charges], [...rooms.keys()]]).toEqual([[`acme:${id}`], ['101']]);
});

test('the failure job of docs/failure-jobs.md finds the charge of its original', async () => {
  const texts = ['const chargeOrder', 'findCharge('];
  const { definition, bank, drain } = await load('failure-jobs', texts, 'chargeOrder');
  const { charge } = bank;
  bank.charge = (...args) => charge(...args).then(() => Promise.reject(new library.PermanentError('no response')));
  await shop.em.insert(shop.order);
  await shop.jobs.submit(definition.create({ orderId: 'order-1' }, { scope: 'acme', id }));

  expect(await drain()).toMatchObject({ failed: 1, succeeded: 1 });
  expect(await shop.orm.em.fork().findOneOrFail(Order, 'order-1')).toMatchObject({ status: 'open' });
});

test('docs/webhooks.md sends a different id for each tenant that has the same job id', async () => {
  const ids = new Set<unknown>();
  const server = createServer((request, response) => {
    ids.add(request.headers['webhook-id']);
    response.setHeader('connection', 'close').end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const receiver = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    secret: 'whsec_c2VjcmV0IGtleQ==',
  };
  const scope = {
    sendWebhook: (webhook: Webhook) => sendWebhook({ ...webhook, allowPrivate: true }),
    receiverOf: async () => receiver,
  };
  const { definition, drain } = await load('webhooks', ['sendWebhook('], 'deliverWebhook', scope);
  await submitInEachScope(definition, { customer: 'ann' });

  await drain().finally(() => server.close());

  expect(ids.size).toBe(scopes.length);
});

function submitInEachScope(definition: library.JobDefinition<object, object>, payload: object) {
  return shop.jobs.submit(scopes.map(scope => definition.create(payload, { scope, id })));
}

/** Collects the samples' handlers, beside a bank and a hotel that all tenants share. */
async function load(page: string, texts: readonly string[], name: string, extra = {}) {
  const [charges, rooms] = [new Set<string>(), new Map<string, string>()];
  const bank = {
    charge: async (_: unknown, { idempotencyKey }: Keyed) => (charges.add(idempotencyKey), { id: idempotencyKey }),
    findCharge: async ({ idempotencyKey }: Keyed) => (charges.has(idempotencyKey) ? { id: idempotencyKey } : null),
  };
  const hotel = {
    async reserve({ bookingId, room }: { bookingId: string; room: string }) {
      if (room === 'taken') throw new library.PermanentError('taken');
      rooms.set(room, bookingId);
    },
    async release({ bookingId }: { bookingId: string }) {
      for (const [room, holder] of rooms) if (holder === bookingId) rooms.delete(room);
    },
  };

  // A later sample replaces an earlier handler of its definition.
  const handlers = new Map<unknown, Handler>();
  const jobs = {
    handler: (...args: Parameters<Opened['jobs']['handler']>) => handlers.set(args[0], shop.jobs.handler(...args)),
    stage: shop.jobs.stage.bind(shop.jobs),
    scope: shop.jobs.scope.bind(shop.jobs),
    executor: () => ({}),
  };
  const code = texts.map(text => sampleWith(`docs/${page}.md`, text).replace(ownRun, '')).join('\n');
  const definition = await runSample<library.JobDefinition<object, object>>(
    code,
    {
      ...library,
      ...{ jobs, bank, hotel, mailer, Order, Payment, chargeCard, sendReceipt, collect: chargeCard },
      warehouse: { reserve: async () => {} },
      refundCharge: async (charge: string) => void charges.delete(charge),
      ...extra,
    },
    name,
  );
  const drain = () => testJobs(shop.jobs).drain({ handlers: [...handlers.values()] });

  return { definition, bank, charges, rooms, drain };
}

/** The end of a sample, from its first top-level statement that starts an executor or enqueues a job. */
const ownRun = /^(await|for) [^]*/m;
