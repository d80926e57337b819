import 'reflect-metadata';
import { MikroOrmModule } from '@mikro-orm/nestjs';
import { defineConfig, defineEntity, MikroORM, p, type EntityManager } from '@mikro-orm/sqlite';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { ConfigModule, ConfigService } from '@nestjs/config';
import { NestFactory } from '@nestjs/core';
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { defineMessage, defineWorkflow, jobEntities, Jobs, PermanentError } from 'mikro-orm-jobs';
import type { InboxGroup, MessageOf, Unit } from 'mikro-orm-jobs';
import { nats } from 'mikro-orm-jobs/nats';
import { ConsumeMessage, JobsModule, type JobsModuleOptions } from 'mikro-orm-jobs/nestjs';
import { testJobs } from 'mikro-orm-jobs/testing';
import { z } from 'zod';

const Booking = defineEntity({ name: 'Booking', properties: { id: p.integer().primary(), cents: p.integer() } });
const payment = z.object({ account: z.string(), cents: z.number() });
const paid = defineMessage({ name: 'order.paid', schema: payment, key: ({ account }) => account });

const logger = { info() {}, warn() {}, error() {} };
const connection = { servers: process.env.NATS_URL! };

class Payments {
  isFixed = false;

  paid({ em }: Unit<EntityManager>, { payload }: MessageOf<typeof paid>): void {
    if (payload.cents < 0) throw new PermanentError('The amount is negative.');
    if (!this.isFixed) throw new PermanentError(`Payment ${payload.cents} has no account.`);
    em.create(Booking, { cents: payload.cents });
  }
}
// Node strips types, but doesn't compile decorators.
const method = Object.getOwnPropertyDescriptor(Payments.prototype, 'paid')!;
ConsumeMessage(paid, { consumer: 'billing', keepDeadLetters: true })(Payments.prototype, 'paid', method);

function jobsOptions(config: ConfigService): JobsModuleOptions {
  const stream = config.get<string>('STREAM');
  if (stream === undefined) return { start: true, logger, consumers: { billing: false } };

  const consumers = { billing: { stream, durable: config.getOrThrow<string>('DURABLE') } };
  return { start: true, logger, broker: nats({ connection, logger }), consumers };
}

test("a configured consumer's dead letters are grouped, and one group is replayed", async context => {
  const stream = await createStream('eu-billing');
  const { app, jobs, orm } = await start(context, { STREAM: stream, DURABLE: 'eu-billing' });
  await jobs.unitOfWork.execute(async ({ outbox }) => {
    for (const cents of [3000, 1000, 2000]) outbox.add(paid.create({ account: 'a', cents }), { destination: stream });
    outbox.add(paid.create({ account: 'b', cents: -1 }), { destination: stream });
  });
  await until(async () => (await jobs.inbox.list({ keys: ['a', 'b'] })).messages.length === 4);

  const { groups } = await jobs.inbox.groups({ consumers: ['billing'] });
  assert.deepEqual(
    groups.map(({ count }: InboxGroup) => count),
    [3, 1],
  );

  app.get(Payments).isFixed = true;
  await jobs.inbox.replayAll({ group: groups[0]!.id }, { limit: 'all' });
  await until(async () => (await bookings(orm)).length >= 3);

  assert.deepEqual(await bookings(orm), [3000, 1000, 2000]);
  assert.equal((await jobs.inbox.list()).messages.length, 1);
});

test('with its consumer switched off, the application runs a workflow whose last wait refuses later signals', async context => {
  const { jobs, orm } = await start(context, {});
  const plan = defineWorkflow<null>()({
    name: 'plan.collect',
    steps: ['book', 'grace'],
    signals: { instalment: z.number() },
    repeatedSignals: ['instalment'],
  });
  const collect = jobs.handler(plan, async job => {
    for (let round = 1; ; round++) {
      const instalment = await job.waitForSignal('instalment', { timeout: '30d', isLast: true });
      if (instalment === null) break;
      await job.transactionalStep(`book:${round}`, async em => void em.create(Booking, { cents: instalment.value }));
    }
    await job.sleep('grace', '1d');
  });
  const { clock, drain } = testJobs(jobs);

  await jobs.submit(plan.create(null, { id: 'plan-1' }));
  assert.equal(await jobs.signal(plan, 'plan-1', 'instalment', 300), 'sent');
  await drain({ handlers: [collect] });
  clock.advance('31d');
  await drain({ handlers: [collect] });

  assert.equal(await jobs.signal(plan, 'plan-1', 'instalment', 100), 'timed_out');
  assert.deepEqual(await bookings(orm), [300]);
});

async function start(context: TestContext, settings: Record<string, string>) {
  class AppModule {}
  const imports = [
    await ConfigModule.forRoot({ isGlobal: true, ignoreEnvFile: true, load: [() => settings] }),
    await MikroOrmModule.forRoot(defineConfig({ dbName: ':memory:', entities: [Booking, ...jobEntities] })),
    JobsModule.forRootAsync({ inject: [ConfigService], useFactory: jobsOptions }),
  ];
  const createTables = { provide: 'tables', inject: [MikroORM], useFactory: (orm: MikroORM) => orm.schema.create() };
  const module = { module: AppModule, imports, providers: [Payments, createTables] };
  const app = await NestFactory.createApplicationContext(module, { logger: false, abortOnError: false });
  context.after(() => app.close());

  return { app, jobs: app.get<Jobs<EntityManager>>(Jobs), orm: app.get<MikroORM>(MikroORM) };
}

async function bookings(orm: MikroORM): Promise<number[]> {
  return (await orm.em.fork().findAll(Booking, { orderBy: { id: 'asc' } })).map(({ cents }) => cents);
}

/** Returns the stream's name, which is also its subject. */
async function createStream(durable: string): Promise<string> {
  const name = `payments-${randomUUID()}`;
  const client = await connect(connection);
  const { streams, consumers } = await jetstreamManager(client);
  await streams.add({ name, subjects: [name] });
  await consumers.add(name, { durable_name: durable, ack_policy: 'explicit' });
  await client.close();

  return name;
}

async function until(condition: () => Promise<boolean>): Promise<void> {
  const signal = AbortSignal.timeout(120_000);
  while (!(await condition())) await delay(20, undefined, { signal });
}
