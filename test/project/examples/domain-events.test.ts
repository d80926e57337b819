import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { EntitySchema, RequestContext, type Collection } from '@mikro-orm/core';
import {
  defineJob,
  defineMessage,
  jobEntities,
  Jobs,
  type Message,
  type MessageDefinition,
} from '../../../src/index.ts';
import { runSample, sampleWith } from '../docs/support/run-sample.ts';
import { Log } from '../../executor/support/log.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';

type Em = TestOrm['em'];
type Work = (em: Em) => Promise<unknown>;

interface AggregateRoot {
  record(event: Message): void;
}

interface Order extends AggregateRoot {
  id: string;
  status: string;
  lines: Collection<Line>;
  withdraw(): void;
}

const sample = (text: string) => sampleWith('docs/domain-events.md', text);
const { AggregateRoot, Order, orderWithdrawn } = await runSample<{
  AggregateRoot: new () => AggregateRoot;
  Order: new () => Order;
  orderWithdrawn: MessageDefinition<{ orderId: string }, unknown>;
}>(sample('class AggregateRoot'), { defineMessage }, '{ AggregateRoot, Order, orderWithdrawn }');

class Line {
  id!: number;
  count!: number;
  order!: Order;
}

class Invoice extends AggregateRoot {
  number!: number;
}

const entities = [
  ...jobEntities,
  new EntitySchema<Order>({
    class: Order,
    tableName: 'orders',
    properties: {
      id: { type: 'string', primary: true },
      status: { type: 'string' },
      lines: { kind: '1:m', entity: () => Line, mappedBy: 'order' },
    },
  } as never),
  new EntitySchema<Line>({
    class: Line,
    tableName: 'order_line',
    properties: {
      id: { type: 'integer', primary: true },
      count: { type: 'integer' },
      order: { kind: 'm:1', entity: () => Order, deleteRule: 'cascade' },
    },
  } as never),
  new EntitySchema<Invoice>({
    class: Invoice,
    properties: { number: { type: 'integer', primary: true } },
    hooks: {
      afterCreate: [({ entity }: { entity: Invoice }) => entity.record(eventOf(`invoice-${entity.number}`))],
    },
  } as never),
];

const eventOf = (orderId: string) => orderWithdrawn.create({ orderId });
const invalidEvent = { ...eventOf('invalid'), id: '' };
const aJob = defineJob()({ name: 'work', maxAttempts: 1 });

/** Each returns the aggregate that it has changed. */
const changes: Record<string, (em: Em, order: Order) => Order> = {
  'a new aggregate': em => em.create(Order, {} as never),
  'a changed column': (_em, order) => Object.assign(order, { status: 'paid' }),
  'a new child': (em, order) => (em.create(Line, { order, count: 1 } as never), order),
  'a changed child': (_em, order) => (order.lines[0]!.count++, order),
  'a deletion': (em, order) => (em.remove(order), order),
  'no change': (_em, order) => order,
};

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs<Em>;

  const flushed = async (em: Em, work: Work) => {
    await work(em);
    await em.flush();
  };
  const transactions: Record<string, (work: Work) => Promise<unknown>> = {
    'em.transactional()': work => orm.em.fork().transactional(work),
    'a savepoint': work => orm.em.fork().transactional(em => em.transactional(work)),
    'a message handler': async work => {
      const { outcome } = await jobs.unitOfWork.consume(eventOf('in'), 'shop', async ({ em }) => void (await work(em)));
      if (outcome !== 'processed') throw new Error(outcome);
    },
    'job.transactional()': async work => {
      const { job } = await jobs.submit(aJob.create({}));
      const handler = jobs.handler(aJob, running => running.transactional(async em => void (await work(em))));
      await jobs.executor({ handlers: [handler] }).runUntilIdle();
      const { state } = (await jobs.get(job.id))!;
      if (state !== 'succeeded') throw new Error(state);
    },
  };
  const places: typeof transactions = {
    'a flush': work => flushed(orm.em.fork(), work),
    "a request context's flush": work => RequestContext.create(orm.em, () => flushed(orm.em, work)),
    ...transactions,
  };

  const load = (em: Em, id: string) => em.findOneOrFail(Order, id, { populate: ['lines'] });
  const rows = async () => {
    const select = (table: string) => orm.em.fork().execute(`select * from ${table} order by id`);
    return [await select('orders'), await select('order_line')];
  };

  /** Empties the outbox, and stores an order with one line. */
  async function seed(): Promise<string> {
    const em = orm.em.fork();
    await em.execute('delete from durable_outbox_message');
    const { id } = em.create(Order, { lines: [{ count: 1 }] } as never);
    await em.flush();

    return id;
  }

  async function published() {
    const { messages } = await jobs.outbox.list({ states: ['pending'] });
    return messages.map(({ key }) => key).reverse();
  }

  beforeAll(async () => {
    orm = await createOrm(driver, entities);
    jobs = new Jobs({ orm, logger: new Log() });
    await runSample(sample('registerSubscriber'), { AggregateRoot, orm, jobs });
  });
  afterAll(() => dropOrm(orm));

  describe.each(Object.entries(places))('in %s', (_, place) => {
    test.each(Object.entries(changes))('the events of %s are published once, in order', async (_, change) => {
      const id = await seed();

      await place(async em => {
        const order = change(em, await load(em, id));
        order.record(eventOf('first'));
        order.record(eventOf('second'));
      });

      expect(await published()).toEqual(['order:first', 'order:second']);
    });

    test.each(Object.entries(changes))("an event that can't be stored rolls back %s", async (_, change) => {
      const id = await seed();
      const before = await rows();

      const outcome = place(async em => {
        const order = change(em, await load(em, id));
        order.record(eventOf('valid'));
        order.record(invalidEvent);
      });

      await expect(outcome).rejects.toThrow();
      expect(await rows()).toEqual(before);
      expect(await published()).toEqual([]);
    });

    test('each of two flushes publishes only its own events', async () => {
      const id = await seed();

      await place(async em => {
        const order = await load(em, id);
        order.withdraw();
        await em.flush();
        order.record(eventOf('later'));
      });

      expect(await published()).toEqual([`order:${id}`, 'order:later']);
    });

    test('an event that afterCreate records has the generated id', async () => {
      await seed();
      const invoice = new Invoice();

      await place(async em => em.persist(invoice));

      expect(await published()).toEqual([`order:invoice-${invoice.number}`]);
    });
  });

  test.each(Object.entries(transactions))('a rollback of %s undoes the events of its flushes', async (_, place) => {
    const id = await seed();

    const outcome = place(async em => {
      (await load(em, id)).withdraw();
      await em.flush();
      throw new Error('rolled back');
    });

    await expect(outcome).rejects.toThrow();
    expect(await published()).toEqual([]);
  });

  test('a flush whose statement fails publishes nothing', async () => {
    const id = await seed();
    const em = orm.em.fork();
    em.create(Order, { id } as never).withdraw();

    await expect(em.flush()).rejects.toThrow();

    expect(await published()).toEqual([]);
  });

  test.each<[string, number, (em: Em, order: Order) => unknown]>([
    ['em.refresh()', 1, (em, order) => em.refresh(order)],
    ['em.clear()', 0, em => em.clear()],
  ])('after a rollback and %s, a flush publishes %i of its events', async (_, count, reset) => {
    const em = orm.em.fork();
    const order = await load(em, await seed());
    await expect(
      em.transactional(async () => Promise.reject(new Error('no', { cause: order.withdraw() }))),
    ).rejects.toThrow();

    await reset(em, order);
    await em.flush();

    expect(await published()).toHaveLength(count);
  });

  describe.each(Object.entries(transactions))("a publisher that isn't awaited in %s", (_, place) => {
    async function publishIn(id: string, events: Message[]) {
      const publishAll = await runSample<(em: Em, events: Message[]) => void>(
        sample('publishAll'),
        { jobs },
        'publishAll',
      );
      return place(async em => {
        (await load(em, id)).status = 'paid';
        await em.flush();
        publishAll(em, events);
      });
    }

    test('stores all its events', async () => {
      await publishIn(await seed(), ['a', 'b', 'c'].map(eventOf));

      expect(await published()).toEqual(['order:a', 'order:b', 'order:c']);
    });

    test("rolls the changes back if an event can't be stored", async () => {
      const id = await seed();
      const before = await rows();

      await expect(publishIn(id, [eventOf('a'), invalidEvent, eventOf('c')])).rejects.toThrow();

      expect(await rows()).toEqual(before);
      expect(await published()).toEqual([]);
    });
  });

  test('a commit ignores an error that an unawaited Promise.all() has taken', async () => {
    const id = await seed();

    await orm.em.fork().transactional(async em => {
      (await load(em, id)).status = 'paid';
      Promise.all([jobs.outbox.add(em, invalidEvent)]).catch(() => {});
    });

    expect(await load(orm.em.fork(), id)).toMatchObject({ status: 'paid' });
  });
});
