import 'reflect-metadata';
import { MikroORM } from '@mikro-orm/core';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Jobs } from 'mikro-orm-jobs';
import { JobsHealth } from 'mikro-orm-jobs/nestjs';
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import path from 'node:path';
import { checkDatabaseAway } from './database-away.js';
import { checkEntityManagers } from './entity-managers.js';
import { checkPages } from './pages.js';
import { appModule, Billing, happened, orms, withOrm, type Place } from './shop.js';
import { createApplication } from './version.js';

void (async () => {
  await checkStart();
  await checkEntityManagers();
  await checkPages();
  await checkDatabaseAway();
  for (const place of ['first', 'last', 'nested'] as const) await checkOrder(place);
  for (const hook of ['onModuleDestroy', 'beforeApplicationShutdown', 'onApplicationShutdown']) {
    await checkOrder('nested', hook);
  }
  for (const hook of ['onModuleInit', 'onApplicationBootstrap']) await checkFailedStart(hook);
  await checkCloseDuringInit();
  for (const way of ['hooks', 'none']) await checkSignal(way);

  // Nothing is left that keeps the process alive.
  setTimeout(() => assert.fail('it goes on'), 5000).unref();
})();

/** An application that starts before its tables exist runs its jobs once they do. */
async function checkStart(): Promise<void> {
  const app = await open('last');
  assert.deepEqual(await app.get(JobsHealth).check('jobs'), {
    jobs: { status: 'down', problem: 'tables are missing' },
  });
  await withOrm(async ({ schema }) => {
    const generator = schema as unknown as { create?(): Promise<void>; createSchema(): Promise<void> };
    await (generator.create?.() ?? generator.createSchema());
  });

  const jobs = app.get(Jobs);
  await app.get(Billing).place('order-1');
  await jobs.wait('order-1', { timeout: '30s' });
  const { state, resultRef, lastError } = await jobs.wait('order-1:ship', { timeout: '30s' });
  assert.deepEqual([state, resultRef], ['succeeded', 'order-1:ship'], lastError ?? '');
  await withOrm(async ({ em }) => {
    assert.deepEqual(await em.getConnection().execute('select state from orders'), [{ state: 'shipped' }]);
  });
  await app.close();
}

/** Jobs run after everything else has started, and until anything else stops. */
async function checkOrder(place: Place, throwing?: string): Promise<void> {
  const app = await open(place, throwing);
  const closed = await app.close().catch((error: Error) => error);
  await app.get(MikroORM).close(); // an error before that leaves it open in Nest 11

  const from = happened.indexOf('executor_started');
  const to = happened.indexOf('executor_stopped');
  const isStop = (entry: string) => /Destroy|Shutdown/.test(entry);
  assert.equal(to, from + 1, happened.join());
  assert.ok(!happened.slice(0, from).some(isStop), happened.join());
  assert.ok(happened.slice(to + 1).every(isStop) && happened.length > to + 1, happened.join());
  assert.ok(throwing !== undefined || closed === undefined, String(closed));
}

/** No jobs run in an application that couldn't start. */
async function checkFailedStart(throwing: string): Promise<void> {
  await assert.rejects(open('first', throwing), { message: `thrown by ${throwing}` });
  await orms.at(-1)!.close();
  assert.ok(!happened.includes('executor_started'), happened.join());
}

/** Nest 12.8 initializes such a global module before the one that starts the executors. */
async function checkCloseDuringInit(): Promise<void> {
  happened.length = 0;
  const events = new EventEmitter();
  const signalAndWait = (sent: string, awaited: string) => (events.emit(sent), once(events, awaited));
  // The HTTP server stays open until the initialization has ended, because Fastify would fail it.
  const hooks = {
    onModuleInit: () => signalAndWait('initializing', 'destroyed'),
    beforeApplicationShutdown: () => signalAndWait('destroyed', 'initialized'),
  };
  const early = { module: class EarlyModule {}, global: true, providers: [{ provide: 'hooks', useValue: hooks }] };
  @Module({ imports: [early, appModule('last')] })
  class RootModule {}
  const app = await createApplication(RootModule);

  const closed = once(events, 'initializing').then(() => app.close());
  await app.init();
  events.emit('initialized');
  await closed;

  assert.deepEqual(
    happened.filter(entry => /^executor_|start_failed/.test(entry)),
    [],
  );
}

/** A job that is running when the signal arrives still succeeds. */
async function checkSignal(way: string): Promise<void> {
  const app = fork(path.join(path.dirname(process.argv[1]!), 'main.js'), [way]);
  await once(app, 'message');
  app.kill('SIGTERM');
  const [code, signal] = (await once(app, 'exit')) as [number | null, string | null];

  assert.ok(code === 143 || signal === 'SIGTERM', `${way}: ${code} ${signal}`);
  await withOrm(async orm => {
    const jobs = new Jobs({ orm });
    const { state, lastError } = (await jobs.get(way))!;
    assert.equal(state, 'succeeded', `${way}: ${lastError}`);
    assert.equal((await jobs.get(`${way}:next`))?.state, 'queued');
  });
}

function open(place: Place, throwing?: string) {
  happened.length = 0;
  return NestFactory.createApplicationContext(appModule(place, throwing), { logger: false, abortOnError: false });
}
