import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { INestApplication } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { InvalidOptionError, Jobs } from '../../src/index.ts';
import { ConsumeMessage, HandleJob, JobsModule, type JobsModuleOptions } from '../../src/nestjs/index.ts';
import { latch } from '../executor/support/latch.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { charge, decorate, openShop, ormModule } from './shop.ts';

const shop = openShop();
const host = '127.0.0.1';
const opened: INestApplication[] = [];
let occupant: Server;
let takenPort: number;

beforeEach(async () => {
  occupant = createServer().listen(0, host);
  await once(occupant, 'listening');
  takenPort = (occupant.address() as AddressInfo).port;
});

afterEach(async () => {
  for (const app of opened.splice(0)) await app.close();
  occupant.close();
});

class Billing {
  gate: Promise<unknown> = Promise.resolve();

  async charge(): Promise<void> {
    await this.gate;
  }

  async paid(): Promise<void> {}
}
decorate(Billing, 'charge', HandleJob(charge));
decorate(Billing, 'paid', ConsumeMessage({ queue: 'billing' }));

/** A broker in this process. */
class Broker {
  readonly log: string[] = [];
  error: Error | undefined;

  async publish(): Promise<void> {}

  async consume() {
    if (this.error !== undefined) throw this.error;

    this.log.push('consuming');
    return { stop: async () => void this.log.push('stopped') };
  }
}

function appModule(options: JobsModuleOptions) {
  return {
    module: class AppModule {},
    imports: [ormModule(shop.orm), JobsModule.forRoot({ start: true, ...options })],
    providers: [Billing],
  };
}

/** An application that isn't initialized, with one queued job. */
async function create(options = {}) {
  const [broker, logger] = [new Broker(), new Log()];
  const app = await NestFactory.create(appModule({ broker, logger }), { logger: false, ...options });
  opened.push(app);
  const jobs = app.get(Jobs);
  await jobs.submit(charge.create({ orderId: '1' }));

  const states = async () => (await jobs.admin.counts()).byState;
  const reaches = (state: 'running' | 'succeeded') => eventually(async () => (await states())[state] === 1);
  const executors = () => jobs.admin.executors();

  return { app, broker, logger, states, reaches, executors, server: app.getHttpServer() as Server };
}

test('a `listen()` that fails has claimed no job and consumed nothing, and logs that', async () => {
  const { app, broker, logger, states } = await create();

  await expect(app.listen(takenPort, host)).rejects.toMatchObject({ code: 'EADDRINUSE' });

  expect(await states()).toMatchObject({ queued: 1 });
  expect(logger.of('executor_started')).toEqual([]);
  expect(broker.log).toEqual([]);
  expect(logger.of('not_started')).toMatchObject([{ level: 'warn' }]);
});

test('a `listen()` that fails starts nothing if instrumentation has put proxies around the providers', async () => {
  const get = (target: object, key: string) => {
    const value: unknown = Reflect.get(target, key);
    return typeof value === 'function' ? value.bind(target) : value;
  };
  const instanceDecorator = (each: object) =>
    each?.constructor?.name === 'Lifecycle' ? new Proxy(each, { get }) : each;
  const { app, logger } = await create({ instrument: { instanceDecorator } });

  await expect(app.listen(takenPort, host)).rejects.toMatchObject({ code: 'EADDRINUSE' });

  expect(logger.of('executor_started')).toEqual([]);
});

test('`listen()` resolves with the server once everything has started', async () => {
  const { app, broker, logger, reaches, server } = await create();

  expect(await app.listen(0, host)).toBe(server);

  expect(logger.of('executor_started')).toHaveLength(1);
  expect(broker.log).toEqual(['consuming']);
  await reaches('succeeded');
});

test('`init()` resolves once everything has started, and jobs run before `listen()`', async () => {
  const { app, broker, reaches, executors } = await create();

  await app.init();
  expect(broker.log).toEqual(['consuming']);
  await reaches('succeeded');
  await app.listen(0, host);

  expect(broker.log).toEqual(['consuming']);
  expect(await executors()).toHaveLength(1);
});

test('an application context runs jobs', async () => {
  const module = appModule({ broker: new Broker(), logger: new Log() });
  const context = await NestFactory.createApplicationContext(module, { logger: false });
  const jobs = context.get(Jobs);

  await jobs.submit(charge.create({ orderId: '1' }));

  await eventually(async () => (await jobs.admin.counts()).byState.succeeded === 1);
  await context.close();
});

test('after `init()`, a `listen()` that fails rejects only when the running jobs have ended', async () => {
  const { app, broker, states, reaches, executors } = await create();
  const gate = latch();
  app.get(Billing).gate = gate.opened;
  await app.init();
  await reaches('running');

  const atRejection = app.listen(takenPort, host).catch(states);
  await eventually(() => broker.log.includes('stopped'));
  gate.open();

  expect(await atRejection).toMatchObject({ succeeded: 1 });
  expect(await executors()).toEqual([]);
  expect(process.listenerCount('SIGTERM')).toBe(0);
});

test.each([
  ['without `init()`', false],
  ['after `init()`', true],
])('an application that falls back to another port %s runs jobs', async (_, initializes) => {
  const { app, broker, reaches, executors } = await create();
  if (initializes) await app.init();

  await app.listen(takenPort, host).catch(() => app.listen(0, host));

  expect(broker.log.at(-1)).toBe('consuming');
  expect(await executors()).toHaveLength(1);
  await reaches('succeeded');
});

test('an application that outlives a failed `listen()` runs jobs, also while it tries again', async () => {
  const { app, broker, states, server } = await create();
  // Nest leaves a listener behind for each try.
  server.setMaxListeners(0);

  await eventually(async () => {
    await expect(app.listen(takenPort, host)).rejects.toMatchObject({ code: 'EADDRINUSE' });
    return (await states()).succeeded === 1;
  });
  await expect(app.listen(takenPort, host)).rejects.toMatchObject({ code: 'EADDRINUSE' });

  expect(broker.log).toEqual(['consuming']);
});

test('a repeated `listen()` fails without stopping anything', async () => {
  const { app, executors } = await create();
  await app.listen(0, host);

  await expect(app.listen(0, host)).rejects.toMatchObject({ code: 'ERR_SERVER_ALREADY_LISTEN' });

  expect(await executors()).toHaveLength(1);
});

test.each([
  ['init()', (app: INestApplication) => app.init()],
  ['listen()', (app: INestApplication) => app.listen(0, host)],
  ['a repeated listen()', (app: INestApplication) => app.listen(0, host).catch(() => app.listen(0, host))],
])("a consumer's invalid option fails %s, and leaves no port or executor", async (_, start) => {
  const { app, broker, logger, executors, server } = await create();
  broker.error = new InvalidOptionError('prefetch', 'be positive', 0);

  await expect(start(app)).rejects.toThrow('could not start. Invalid option: `prefetch`');

  expect(server.listening).toBe(false);
  expect(await executors()).toEqual([]);
  expect(logger.of('not_started')).toEqual([]);
});

test('`close()` right after `init()` leaves nothing running', async () => {
  const { app, broker, executors } = await create();

  await app.init();
  await app.close();

  expect(broker.log).toEqual(['consuming', 'stopped']);
  expect(await executors()).toEqual([]);
});

test('an application that is closed before its port opens starts nothing', async () => {
  const { app, broker } = await create();
  const adapter = app.getHttpAdapter();
  const listen = adapter.listen.bind(adapter) as (...args: unknown[]) => void;
  adapter.listen = (...args: unknown[]) => app.close().then(() => listen(...args));

  await app.listen(0, host);

  expect(broker.log).toEqual([]);
});

test.each([
  ['onModuleInit', 'is still shutting down'],
  ['onModuleInit', 'has shut down'],
  ['onApplicationBootstrap', 'is still shutting down'],
  ['onApplicationBootstrap', 'has shut down'],
])('an application that is closed during its `%s` hook, and %s after it, starts nothing', async (hook, progress) => {
  const [broker, logger] = [new Broker(), new Log()];
  const [booting, resumed] = [latch(), latch()];
  const slowHooks = {
    [hook]: () => (booting.open(), resumed.opened),
    beforeApplicationShutdown: () => progress === 'has shut down' || (resumed.open(), initialized),
  };
  const module = { ...appModule({ broker, logger }), providers: [Billing, { provide: 'hooks', useValue: slowHooks }] };
  const app = await NestFactory.create(module, { logger: false });
  opened.push(app);

  const initialized: Promise<unknown> = app.init();
  await booting.opened;
  await app.close();
  resumed.open();
  await initialized;

  expect(logger.of('executor_started')).toEqual([]);
  expect(broker.log).toEqual([]);
});

test('an application that is closed before its first init hook starts nothing', async () => {
  const { app, broker, logger } = await create();
  app.getHttpAdapter().init = () => app.close();

  await app.init();

  expect(logger.of('executor_started')).toEqual([]);
  expect(broker.log).toEqual([]);
});

test('an application that is created from an initialized testing module stops what that has started', async () => {
  const broker = new Broker();
  const module = await shop.start([Billing], { broker });
  const app = module.createNestApplication({ logger: false });

  await app.listen(0, host);
  await app.close();

  expect(broker.log).toEqual(['consuming', 'stopped']);
});

test('an application that is created from a closed testing module starts again', async () => {
  const broker = new Broker();
  const module = await shop.start([Billing], { broker });
  await module.close();
  const app = module.createNestApplication({ logger: false });
  opened.push(app);

  await app.init();

  expect(broker.log).toEqual(['consuming', 'stopped', 'consuming']);
});
