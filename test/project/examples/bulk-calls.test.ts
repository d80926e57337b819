import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type { AnyDefinition, Jobs } from '../../../src/index.ts';
import { buildRecipe } from '../docs/support/recipe-files.ts';
import { forEachDriver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { recipeApp, withoutDrain, type Executor } from './recipe-app.ts';

type Item = { key: string; userId: string };
type Collector = (
  options: { maxSize: number; maxWaitMs: number },
  call: (items: string[]) => Promise<unknown>,
) => (item: string, signal: AbortSignal) => Promise<unknown>;

const load = buildRecipe('docs/bulk-calls.md');
const { collector } = await load<{ collector: Collector }>('collector.js');
const { sendPush, pushExecutor } = await load<{
  sendPush: AnyDefinition;
  pushExecutor: (jobs: Jobs, url: string) => Executor;
}>('push.js');

describe('the collector', () => {
  const { signal } = new AbortController();

  test('leaves out the items that were aborted before the call', async () => {
    const send = collector({ maxSize: 10, maxWaitMs: 0 }, async items => items);
    const controller = new AbortController();

    const sent = [send('a', AbortSignal.abort('early')), send('b', controller.signal), send('c', signal)];
    controller.abort('late');

    expect(await Promise.allSettled(sent)).toMatchObject([{ reason: 'early' }, { reason: 'late' }, { value: ['c'] }]);
  });

  test.each([1, 2])("makes the call outside the handlers' contexts, with a maxSize of %i", async maxSize => {
    const tenant = new AsyncLocalStorage<string>();
    const send = collector({ maxSize, maxWaitMs: 0 }, async () => tenant.getStore());

    expect(await tenant.run('acme', () => send('a', signal))).toBeUndefined();
  });
});

forEachDriver(driver => {
  const app = recipeApp(driver);
  let server: Server;
  let calls: Array<{ items: Item[]; response: ServerResponse }>;
  let respond: (call: (typeof calls)[number]) => void;

  const accept: typeof respond = ({ items, response }) =>
    response.end(JSON.stringify(items.map(({ key }) => ({ key, status: 'sent' }))));
  const hold = () => {};
  const executorOf = (jobs = app.jobs) =>
    pushExecutor(jobs, `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const submit = (...ids: string[]) =>
    app.jobs.submit(ids.map(id => sendPush.create({ userId: id, text: 'Hi' }, { id })));
  const counts = async () => (await app.jobs.admin.counts()).byState;
  const sizes = () => calls.map(({ items }) => items.length);
  const keys = () => calls.map(({ items }) => items.map(({ key }) => key).sort());

  async function retry(): Promise<void> {
    respond = accept;
    app.clock.advance(30_000);
    await executorOf().runUntilIdle();
  }

  async function startHeldCall(executor = executorOf()): Promise<Executor> {
    respond = hold;
    await submit('a', 'b');
    await executor.start();
    await until(() => calls.length === 1);

    return executor;
  }

  beforeEach(async () => {
    calls = [];
    respond = accept;
    server = createServer((request, response) => {
      void json(request).then(items => {
        calls.push({ items: items as Item[], response });
        respond(calls.at(-1)!);
      });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
  });
  afterEach(() => {
    jest.restoreAllMocks();
    server.close().closeAllConnections();
  });

  test('a backlog makes two full calls at a time, with the default pool', async () => {
    respond = hold;
    await submit(...Array.from({ length: 101 }, (_, index) => `user-${index}`));

    const done = executorOf().runUntilIdle();
    await until(() => calls.length === 2);
    expect(await counts()).toMatchObject({ running: 100, queued: 1 });
    respond = accept;
    calls.forEach(accept);
    await done;

    expect(sizes()).toEqual([50, 50, 1]);
    expect(await counts()).toMatchObject({ succeeded: 101 });
    expect(app.log.troubles).toEqual(driver === 'sqlite' ? [] : ['pool_too_small']);
  });

  test("a queue's limit counts jobs, and so bounds the call", async () => {
    await app.jobs.queues.limit('push', 2);
    await submit('a', 'b', 'c');

    await executorOf().runUntilIdle();

    expect(sizes()).toEqual([2, 1]);
  });

  test('each job has the outcome of its own item, and only temporary failures are sent again', async () => {
    respond = ({ items, response }) => {
      const outcomes = items.map(({ key, userId }) => ({ key, status: userId }));
      response.end(JSON.stringify(outcomes.filter(({ status }) => status !== 'missing').reverse()));
    };
    await submit('sent', 'invalid', 'unavailable', 'missing');

    await executorOf().runUntilIdle();
    await retry();

    expect(calls[1]!.items.map(({ userId }) => userId).sort()).toEqual(['missing', 'unavailable']);
    expect(await app.jobs.get('invalid')).toMatchObject({ state: 'failed', failureReason: 'permanent_error' });
    expect(await counts()).toMatchObject({ succeeded: 3 });
  });

  test.each<[string, typeof respond, number]>([
    ['HTTP 503', ({ response }) => response.writeHead(503).end(), 10],
    ['a lost response', ({ response }) => response.destroy(), 10],
    ['HTTP 429', ({ response }) => response.writeHead(429).end(), 11],
  ])('after %s, all items are sent again with the same keys', async (_, fail, attemptLimit) => {
    respond = fail;
    await submit('a', 'b');

    await executorOf().runUntilIdle();
    await retry();

    expect(keys()[1]).toEqual(keys()[0]);
    for (const id of ['a', 'b']) {
      expect(await app.jobs.get(id)).toMatchObject({ state: 'succeeded', attemptCount: 2, attemptLimit });
    }
  });

  test('the jobs of a call that times out are retried', async () => {
    const timeout = new AbortController();
    jest.spyOn(AbortSignal, 'timeout').mockReturnValue(timeout.signal);
    const executor = await startHeldCall();

    timeout.abort(new DOMException('too slow', 'TimeoutError'));
    await executor.stop();

    expect(await counts()).toMatchObject({ queued: 2 });
    expect(await app.jobs.get('a')).toMatchObject({ lastErrorMessage: expect.stringContaining('too slow') });
  });

  test('a job that is cancelled during the call ends at once, and the call continues', async () => {
    const executor = await startHeldCall();

    await app.jobs.cancel('a');
    await until(async () => (await counts()).cancelled === 1);
    accept(calls[0]!);
    await executor.stop();

    expect(await counts()).toMatchObject({ cancelled: 1, succeeded: 1 });
  });

  test('stop() waits for the last, partial call', async () => {
    const executor = executorOf();
    const started = new Promise<void>(resolve => {
      app.jobs.events.subscribe(({ event }) => {
        if (event === 'attempt_started') resolve();
      });
    });
    await submit('a');
    await executor.start();
    await started;

    await executor.stop();

    expect(await counts()).toMatchObject({ succeeded: 1 });
  });

  test('the jobs of a call that outlasts the drain run again with the same keys', async () => {
    const executor = await startHeldCall(executorOf(withoutDrain(app.jobs)));

    await executor.stop();
    await retry();

    expect(keys()[1]).toEqual(keys()[0]);
    expect(await counts()).toMatchObject({ succeeded: 2 });
  });
});
