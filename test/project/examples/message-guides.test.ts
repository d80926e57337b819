import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import * as library from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import * as names from '../docs/support/shop.ts';

type Handler = library.MessageHandler<names.EntityManager>;

const { Order, Payment } = names;
let shop: names.Opened;

beforeEach(async () => {
  shop = await names.open(() => {});
});
afterEach(() => shop.orm.close());

describe('docs/messages.md', () => {
  const page = 'docs/messages.md';

  test('each way to publish enqueues the subscribers, and a local message has no row', async () => {
    const samples = ['const orderPlaced', 'addAndFlush', 'local: true'];
    await run(page, samples, "jobs.outbox.addAndFlush(em, orderChanged.create({ orderId: 'order-3' }))");

    expect(await pendingKeys()).toEqual(['order:order-1', 'order:order-2']);
    expect(await staged(names.chargeCard)).toHaveLength(2);
    expect(await staged(names.sendReceipt)).toHaveLength(3);
  });

  test.each([
    ['cart.paid', '1', '{"cartId":"7"}', 'processed', 1],
    ['cart.paid', '2', '{"cart":{"id":"7"}}', 'processed', 1],
    ['order.placed', '1', '{"orderId":"7"}', 'processed', 0],
    ['cart.paid', '1', '{"cartId":7}', 'dead_lettered', 0],
    ['cart.paid', '1', '{', 'dead_lettered', 0],
    ['cart.paid', '3', '{}', 'failed', 0],
    ['cart.lost', '1', '{}', 'failed', 0],
  ])('the router gives %s@%s with %s the outcome %s', async (name, version, content, outcome, newJobs) => {
    const samples = ['const orderPlaced', 'const cartPaid', 'const placeOrder', 'const book', 'const router'];
    const router = await run<Handler>(page, samples, 'router', { broker: { consume: () => {} } });
    const before = await staged(names.sendReceipt);

    const consumed = await shop.jobs.unitOfWork.consume({ id: 'm-1', name, version, content }, 'shop', router);

    expect(consumed).toMatchObject({ outcome });
    expect(await staged(names.sendReceipt)).toHaveLength(before.length + newJobs);
  });
});

test('the samples of docs/inbox.md store one payment each', async () => {
  await run('docs/inbox.md', ['bookPayment', 'prune(', 'const plain', 'execute(']);

  expect(await shop.em.count(Payment)).toBe(3);
  expect(await pendingKeys()).toEqual([null, null]);
});

describe('docs/outbox.md', () => {
  const page = 'docs/outbox.md';

  test('the hook publishes only the orders that a flush inserts and commits', async () => {
    await run(page, ['const orderPlaced', 'afterCreate']);
    const { em } = shop;

    await em.persist(new Order('flushed')).flush();
    await em.insert(Order, { id: 'inserted', status: 'open' });
    await em.upsert(Order, { id: 'upserted', status: 'open' });
    await em.begin();
    await em.persist(new Order('rolled-back')).flush();
    await em.rollback();

    // The first sample's relay may have stopped before it sent its message.
    expect((await pendingKeys()).filter(key => key !== 'order:order-1')).toEqual(['order:flushed']);
  });

  test("a plain message has its key, and the operator's sample leaves it alone", async () => {
    await run(page, ['const plain', 'discard(']);

    expect(await pendingKeys()).toEqual(['order:order-1']);
  });
});

describe('docs/multi-tenancy.md', () => {
  const page = 'docs/multi-tenancy.md';

  test("a subscriber's job has the message's scope", async () => {
    await run(page, ['addAndFlush']);

    expect(await staged(names.sendReceipt)).toMatchObject([{ scope: 'acme' }]);
  });

  test.each([
    ['{"tenant":"acme"}', 'processed'],
    ['{}', 'failed'],
    ['{', 'failed'],
  ])('the content %s is %s', async (content, outcome) => {
    const logger = { info: () => {}, warn: () => {}, error: () => {} };
    const code = sampleWith(page, 'tenantJobs').replace('  orm,', '  orm, logger,');
    const jobs = await runSample<library.Jobs>(code, { ...library, ...shop, z, logger }, 'tenantJobs');

    const consumed = await jobs.unitOfWork.consume({ id: 'm-1', name: 'n', version: '1', content }, 'c', async unit => {
      expect(unit.em.getFilterParams('tenant')).toEqual({ tenant: 'acme' });
    });

    expect(consumed).toMatchObject({ outcome });
  });
});

test.each(['failing', 'placeOrder', 'callApi', 'handlePay', 'refund'])(
  'the test of `%s` in docs/testing.md passes',
  async name => {
    const { jobs } = shop;
    const handlers = [
      jobs.handler(names.chargeCard, names.handleCharge),
      jobs.handler(names.sendReceipt, names.handleReceipt),
    ];
    expect.hasAssertions();

    await run('docs/testing.md', [`const ${name}`], undefined, { expect, handlers, kit: testJobs(jobs) });
  },
);

test.each([
  ['as written', '', '', null],
  ["with a name that keeps the topic's prefix", "topic.replace(/^shop\\./, '')", 'topic', 'failed'],
  ['with a payload that the schema refuses', '"cartId":"8"', '"cartId":8', 'dead_lettered'],
])('the test of a delivery in docs/testing.md, %s', async (_, text, replacement, outcome) => {
  const [handler, delivery] = ['const placeOrder', 'const routed'].map(each => sampleWith('docs/testing.md', each));
  const code = `${handler!.slice(0, handler!.indexOf('const message'))}\n${delivery!.replace(text, replacement)}`;

  const result = runSample(code, { ...library, ...names, ...shop, z, expect });

  await (outcome === null ? result : expect(result).rejects.toThrow(outcome));
  expect(await staged(names.chargeCard)).toHaveLength(outcome === null ? 1 : 0);
  expect(await shop.jobs.inbox.get('e-1', 'shop')).toBeNull();
});

/** Runs the samples that contain these texts as one program. */
function run<T>(page: string, texts: string[], result?: string, scope = {}): Promise<T> {
  const code = texts.map(text => sampleWith(page, text)).join('\n');
  return runSample<T>(code, { ...library, ...names, ...shop, z, ...scope }, result);
}

function staged(definition: library.JobDefinition<{ orderId: string }, { orderId: string }>) {
  return testJobs(shop.jobs).staged(shop.orm.em.fork(), definition);
}

async function pendingKeys() {
  const { messages } = await shop.jobs.outbox.list({ states: ['pending'] });
  return messages.map(({ key }) => key).reverse();
}
