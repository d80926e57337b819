import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import type { EntityManager } from '@mikro-orm/core';
import { Inject, Injectable, Scope } from '@nestjs/common';
import { REQUEST } from '@nestjs/core';
import { defineMessage, Jobs, type Message, type MessageOf, type Unit } from '../../src/index.ts';
import { ConsumeMessage, type ConsumeMessageOptions } from '../../src/nestjs/index.ts';
import { rawServers, type RawServer } from '../brokers/support/raw-queues.ts';
import { brokerAt } from '../brokers/support/topic-clients.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { decorate, openShop, Payment } from './shop.ts';

const nats = rawServers.find(({ title }) => title === 'NATS')!;
const shop = openShop();
const orderPaid = defineMessage<{ orderId: string }>()({ name: 'order.paid', key: null });
const tenants = new AsyncLocalStorage<string>();

type TenantMessage = Message & { readonly tenant: string };

function read(delivery: { json(): Message; headers: { get(name: string): string } }): TenantMessage {
  return { ...delivery.json(), tenant: delivery.headers.get('tenant') };
}

/** A request-scoped provider that books a payment for the tenant of its `REQUEST`, and for that of its context. */
function paymentsWith(options: ConsumeMessageOptions, before = () => {}) {
  class Payments {
    readonly request: TenantMessage;

    constructor(request: TenantMessage) {
      this.request = request;
    }

    paid({ em }: Unit<EntityManager>, { payload }: MessageOf<typeof orderPaid>): void {
      before();
      em.persist(em.create(Payment, { id: `${payload.orderId} ${this.request.tenant} ${tenants.getStore()}` }));
    }
  }
  Injectable({ scope: Scope.REQUEST })(Payments);
  Inject(REQUEST)(Payments, undefined, 0);
  decorate(Payments, 'paid', ConsumeMessage(orderPaid, { read, ...options }));

  return Payments;
}

describeWith(nats.program, nats.find() !== null)('the dead letters of `@ConsumeMessage`', () => {
  let server: RawServer;
  beforeAll(async () => void (server = await nats.start(nats.find()!)));
  afterAll(() => server.stop());

  const start = (provider: ReturnType<typeof paymentsWith>, logger = shop.log) =>
    shop.start([provider], {
      broker: brokerAt(server.url),
      logger,
      unitOfWork: {
        maxFailures: 1,
        requestContext: ({ message }, next) => tenants.run((message as TenantMessage).tenant, next),
      },
    });

  test('a dead letter is stored, and the next deployment replays it for the tenant that `read` has added', async () => {
    const queue = await server.declare('billing');
    const { id, name, version, content } = orderPaid.create({ orderId: 'order-42' });
    await queue.send(JSON.stringify({ id, name, version, content }), { tenant: 'acme', 'ordering-key': 'order:42' });
    const bad = await start(
      paymentsWith(queue.source, () => {
        throw new Error('a bad deployment');
      }),
    );
    await eventually(() => queue.rejected() === 1);
    await shop.close();
    const { inbox } = bad.get(Jobs);

    expect(await inbox.get(id, 'billing')).toMatchObject({ content, key: 'order:42' });
    expect(await inbox.replay(id, 'billing')).toBe('resent');
    await start(paymentsWith(queue.source));
    await eventually(async () => (await inbox.get(id, 'billing')) === null);

    expect(await shop.orm.em.fork().find(Payment, {})).toEqual([{ id: 'order-42 acme acme' }]);
  });

  test('without the table, the application starts, and logs `start_failed` with a `SchemaMissingError`', async () => {
    const queue = await server.declare('unmigrated');
    const logger = new Log();
    await shop.orm.em.fork().execute('alter table durable_inbox_content rename to hidden');

    await start(paymentsWith(queue.source), logger);
    await shop.close();
    await shop.orm.em.fork().execute('alter table hidden rename to durable_inbox_content');

    const refusal = { error: { code: 'SCHEMA_MISSING' } };
    expect(logger.of('start_failed')).toMatchObject([refusal, refusal]); // of the executor and the consumer
  });

  test('the removed option `keepDeadLetters` aborts the startup', async () => {
    const provider = paymentsWith({ stream: 'billing', durable: 'billing', keepDeadLetters: true } as never);

    await expect(start(provider)).rejects.toThrow(/`keepDeadLetters`.*every consumer stores/);
    // Closing repeats the error of the startup.
    await shop.close().catch(() => {});
  });
});
