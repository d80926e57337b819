import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { Injectable, type Type } from '@nestjs/common';
import { z } from 'zod';
import { defineMessage, Jobs } from '../../src/index.ts';
import { ConsumeMessage, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { nats } from '../../src/transports/nats/index.ts';
import { runSample, sampleWith } from '../project/docs/support/run-sample.ts';
import { Log } from '../executor/support/log.ts';
import { charge, openShop } from '../nestjs/shop.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWith } from '../support/describe-with.ts';
import { bodyOf, fail } from './support/billing.ts';
import { NatsServer } from './support/nats-server.ts';

const programs = NatsServer.find();

describeWith('nats-server', programs !== null)("the manual's NATS samples", () => {
  const shop = openShop();
  let server: NatsServer;

  beforeAll(async () => {
    server = await NatsServer.start(programs!);
  });
  afterEach(async () => {
    const client = await connect({ servers: server.url });
    await (await jetstreamManager(client)).streams.delete('events').finally(() => client.close());
  });
  afterAll(() => server.stop());

  const sample = (page: string, text: string) => sampleWith(page, text).replace('nats://host:4222', server.url);

  test('create a stream and a consumer, from which a NestJS provider reads the event of another sender', async () => {
    const setUp = () => runSample(sample('docs/brokers.md', 'jetstreamManager'), { connect, jetstreamManager });
    await setUp();
    await setUp();
    let options!: JobsModuleOptions;
    const JobsModule = { forRoot: (given: JobsModuleOptions) => (options = given) };
    const scope = { JobsModule, Injectable, ConsumeMessage, defineMessage, z, nats, chargeCard: charge };
    const provider = await runSample<Type>(sample('docs/reference/nestjs.md', 'class Checkouts'), scope, 'Checkouts');
    const app = await shop.start([provider], options);

    const sender = await connect({ servers: server.url });
    await jetstream(sender).publish('order.placed', '{"eventId":"e-1","orderId":"1"}');
    await sender.close();

    await eventually(async () => (await app.get(Jobs).admin.list({})).jobs.length > 0);
    expect(await testJobs(app.get(Jobs)).staged(shop.orm.em.fork(), charge)).toMatchObject([
      { payload: { orderId: '1' } },
    ]);
  });

  test('replay a stored dead letter in code', async () => {
    await runSample(sample('docs/brokers.md', 'jetstreamManager'), { connect, jetstreamManager });
    const jobs = new Jobs({ orm: shop.orm, logger: new Log(), notifications: false });
    const broker = nats({ connection: { servers: server.url }, logger: new Log() });
    const consumer = await broker.consume(jobs, { stream: 'events', durable: 'billing' }, fail);
    const sender = await connect({ servers: server.url });
    await jetstream(sender).publish('order.placed', bodyOf('stored'));
    await eventually(() => jobs.inbox.get('stored', 'billing')).finally(() =>
      Promise.all([consumer.stop(), sender.close()]),
    );

    await runSample(sample('docs/dead-messages.md', 'inbox.replayAll('), { jobs });

    expect(await jobs.inbox.get('stored', 'billing')).toMatchObject({ isReplaying: true });
  });
});
