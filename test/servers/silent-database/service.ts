// A service with default options. A job sends a message through the relay and NATS to the service's own consumer. It
// runs the calls that it reads from stdin, and prints their results.
import { MikroORM, type EntityManager } from '@mikro-orm/core';
import { once } from 'node:events';
import readline from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { Jobs, type JobOf, type LogFields, type Message, type Unit } from '../../../src/index.ts';
import { brokerAt, sourceAt } from '../../brokers/support/topic-clients.ts';
import type { TestOrm } from '../../support/orm.ts';
import { connect, messageOf, placeOrder, type Order, type Settings } from './shop.ts';

const settings = JSON.parse(process.argv[2]!) as Settings;
const print = (text: string) => console.log(`${text} at ${process.uptime().toFixed(1)} s`);
const log = ({ error, ...fields }: LogFields) =>
  print(`log ${JSON.stringify({ ...fields, error: (error as Error | undefined)?.message })}`);
const logger = { info() {}, warn: log, error: log };
const orm = await connect(settings);
const broker = brokerAt(settings.natsUrl, logger);
const source = sourceAt(settings.natsUrl, settings.name) as never;
const jobs: Jobs = await (settings.shutdown === 'NestJS' ? startNest() : start());

const calls = {
  submit: (order: Order) => jobs.submit(placeOrder.create(order, { id: order.id })).then(() => 'submitted'),
  consume: (order: Order) =>
    jobs.unitOfWork
      .consume(messageOf(settings.name, order), 'direct', ({ em }) => book(em, 'consume', order))
      .then(({ reply }) => reply),
  health: () =>
    jobs.health().then(({ status, problems }) => (status === 'ok' ? status : `${status} ${problems?.join()}`)),
};
export type Call = keyof typeof calls;

readline.createInterface(process.stdin).on('line', line => {
  const [number, call, order] = JSON.parse(line) as [number, Call, Order];
  void calls[call](order)
    .catch((error: Error) => `rejected: ${JSON.stringify(error.message)}`)
    .then(result => console.log(`#${number} ${result}`));
});
console.log('ready');

async function start(): Promise<Jobs> {
  const jobs = new Jobs({ orm, logger });
  await broker.consume(jobs, source, handleMessage);
  if (settings.shutdown === 'consumer only') {
    exitAfter(() => jobs.stop());
    return jobs;
  }

  const executor = jobs.executor({ handlers: [jobs.handler(placeOrder, handleJob)] });
  const relay = jobs.relay({ transport: broker });
  await executor.start();
  await relay.start();
  if (settings.shutdown === 'own handler') {
    exitAfter(() => jobs.stop());
  } else {
    jobs.stopOnSignals();
  }

  return jobs;
}

function exitAfter(stop: () => Promise<unknown>): void {
  void once(process, 'SIGTERM').then(async () => {
    await stop();
    await closeOrm();
    process.exit(0);
  });
}

async function startNest(): Promise<Jobs> {
  const { Module } = await import('@nestjs/common');
  const { NestFactory } = await import('@nestjs/core');
  const { ConsumeMessage, HandleJob, JobsModule } = await import('../../../src/nestjs/index.ts');

  class Handlers {
    place(job: JobOf<typeof placeOrder>) {
      return handleJob(job);
    }

    receive(unit: Unit<EntityManager>, message: Message) {
      return handleMessage(unit, message);
    }
  }
  for (const [method, decorator] of Object.entries({ place: HandleJob(placeOrder), receive: ConsumeMessage(source) })) {
    Reflect.decorate([decorator as MethodDecorator], Handlers.prototype, method, null as never);
  }

  // As `MikroOrmModule` does.
  class OrmModule {
    onApplicationShutdown = closeOrm;
  }
  Module({ providers: [{ provide: MikroORM, useValue: orm }], exports: [MikroORM] })(OrmModule);

  class AppModule {}
  const imports = [{ module: OrmModule, global: true }, JobsModule.forRoot({ broker, logger, start: true })];
  Module({ imports, providers: [Handlers] })(AppModule);

  const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
  return app.enableShutdownHooks().get(Jobs);
}

async function closeOrm(): Promise<void> {
  print('closing the ORM');
  await orm.close();
  print('closed the ORM');
}

function handleJob(job: JobOf<typeof placeOrder>): Promise<void> {
  return job.transactional(async em => {
    await book(em, 'job', job.payload);
    await jobs.outbox.add(em, messageOf(settings.name, { id: job.payload.id }));
  });
}

function handleMessage({ em }: Unit<EntityManager>, { content }: Message): Promise<void> {
  return book(em, 'consumer', JSON.parse(content) as Order);
}

async function book(em: EntityManager, handler: string, { id, statement }: Order): Promise<void> {
  const sql = em as TestOrm['em'];

  await sql.execute('insert into effect (handler, order_id) values (?, ?)', [handler, id]);
  if (statement !== undefined) print('running a statement');
  // The pause makes it likely that a silence begins inside a transaction.
  await (statement === undefined ? delay(500) : sql.execute(statement));
}
