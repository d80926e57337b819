import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { defineEntity, p, type InferEntity } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { defineJob, jobEntities, Jobs } from '../../../src/index.ts';
import { latch, turns } from '../../executor/support/latch.ts';
import { Log } from '../../executor/support/log.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';

const Label = defineEntity({ name: 'Label', properties: { id: p.integer().primary() } });
const Bill = defineEntity({
  name: 'Bill',
  properties: {
    id: p.integer().primary(),
    code: p.string().unique(),
    labels: () => p.manyToMany(Label),
    payments: () => p.oneToMany(Payment).mappedBy('bill'),
  },
});
const Payment = defineEntity({
  name: 'Payment',
  properties: { id: p.integer().primary(), bill: () => p.manyToOne(Bill) },
});
const Reminder = defineEntity({
  name: 'Reminder',
  properties: { id: p.integer().primary(), bill: () => p.manyToOne(Bill) },
});
const pay = defineJob()({ name: 'pay', maxAttempts: 1 });

interface Context {
  readonly em: EntityManager;
  readonly bill: InferEntity<typeof Bill>;
  readonly once: (work: () => unknown, key?: string) => Promise<unknown>;
}

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs;
  beforeAll(async () => {
    orm = await createOrm(driver, [...jobEntities, Label, Bill, Payment, Reminder]);
    jobs = new Jobs({ orm, logger: new Log() });
  });
  afterAll(() => dropOrm(orm));

  async function rows(): Promise<string> {
    const bills = await orm.em.fork().findAll(Bill, { populate: ['*'], orderBy: { code: 'asc' } });
    return bills.map(({ code, payments, labels }) => `${code}:${payments.length},${labels.length}`).join(' ');
  }

  async function run(work: (context: Context) => Promise<unknown>) {
    await orm.em.fork().nativeDelete(Payment, {});
    await orm.em.fork().nativeDelete(Reminder, {});
    await orm.em.fork().nativeDelete(Bill, {});
    await orm.em.fork().insert(Bill, { code: 'a' });
    const { id } = (await jobs.submit(pay.create({}))).job;
    const handler = jobs.handler(pay, async job => {
      const em = job.em as EntityManager;
      const bill = await em.findOneOrFail(Bill, { code: 'a' }, { populate: ['*'] });
      const once: Context['once'] = (each, key = '') =>
        job.once(id + key, { ttl: '1d' }, async () => void (await each()));
      await work({ em, bill, once });
    });

    await jobs.executor({ handlers: [handler] }).runUntilIdle();
    return jobs.get(id);
  }

  const charge = ({ once, em, bill }: Context, key?: string) => once(() => em.create(Payment, { bill }), key);

  // prettier-ignore
  test.each<[string, (context: Context) => Promise<unknown>, beforeFlush: string, afterFlush: string]>([
    ['an unrelated new entity', c => (c.em.create(Bill, { code: 'b' }), charge(c)), 'a:1,0', 'a:1,0 b:0,0'],
    ['another call that adds to the same collection', c => Promise.all([charge(c, '1'), charge(c, '2')]), 'a:2,0', 'a:2,0'],
    ['a new entity that it refers to', c => charge({ ...c, bill: c.em.create(Bill, { code: 'b' }) }), 'a:0,0', 'a:0,0 b:1,0'],
    ["a related entity's many-to-many change", c => (c.bill.labels.add(c.em.create(Label, {})), c.once(() => c.em.create(Reminder, { bill: c.bill }))), 'a:0,0', 'a:0,1'],
    ['a removal that frees its unique value', c => (c.em.remove(c.bill), c.once(() => c.em.create(Bill, { code: 'a' }))), 'a:0,0', 'a:0,0'],
    ['a many-to-many change during its commit', async c => {
      const begun = latch();
      c.em.getEventManager().registerSubscriber({ onFlush: () => (begun.open(), turns(20)) });
      await Promise.all([c.once(() => (c.bill.code = 'b')), begun.opened.then(() => c.bill.labels.add(c.em.create(Label, {})))]);
    }, 'b:0,0', 'b:0,1'],
    ['another call that adds to the same many-to-many collection', c => Promise.all(['1', '2'].map(key => c.once(() => c.bill.labels.add(c.em.create(Label, {})), key))), 'a:0,0', 'a:0,2'],
    ['another call that begins during its commit', async c => {
      const begun = latch();
      const add = (key: string) => c.once(() => c.bill.labels.add(c.em.create(Label, {})), key);
      c.em.getEventManager().registerSubscriber({ afterCreate: () => (begun.open(), turns(2_000)) });
      await Promise.all([add('1'), begun.opened.then(() => add('2'))]);
    }, 'a:0,2', 'a:0,2'],
    ['a flush during its commit', async c => {
      const begun = latch();
      c.em.getEventManager().registerSubscriber({ onFlush: () => (begun.open(), turns(20)) });
      await Promise.all([c.once(() => (c.bill.code = 'b')), begun.opened.then(() => ((c.bill.code = 'c'), c.em.flush()))]);
    }, 'c:0,0', 'c:0,0'],
  ])("a callback's change beside %s is written, and so is that", async (_, work, beforeFlush, afterFlush) => {
    let before = '';
    const job = await run(async context => {
      await work(context);
      before = await rows();
      await context.em.flush();
    });

    expect(job).toMatchObject({ state: 'succeeded', lastError: null });
    expect([before, await rows()]).toEqual([beforeFlush, afterFlush]);
  });

  test('a change that is held back during its commit still needs a flush', async () => {
    const [committing, begun] = [latch(), latch()];
    const job = await run(async ({ em, bill, once }) => {
      em.getEventManager().registerSubscriber({ beforeTransactionStart: () => (committing.open(), begun.opened) });
      const first = once(() => bill.labels.add(em.create(Label, {})), '1');
      await committing.opened;
      const second = once(() => first, '2');
      begun.open();
      await second;
    });

    expect(job).toMatchObject({ state: 'failed', lastError: expect.stringContaining('unflushed change') });
  });
});
