import { expect, test } from '@jest/globals';
import { AsyncResource } from 'node:async_hooks';
import { hostname } from 'node:os';
import { z } from 'zod';
import { defineJob, defineWorkflow } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { aborted, latch } from '../executor/support/latch.ts';
import { useJobs } from '../support/builders.ts';
import { until } from '../support/until.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const release = defineJob<null>()({ name: 'cart.release' });
const cart = defineWorkflow<null>()({
  name: 'cart',
  steps: ['reserve'],
  signals: { item: z.string() },
  repeatedSignals: ['item'],
  onCancel: release,
});

const on = useJobs('sqlite');
const visitor = new Visitor(on, { definitions: [cart] });
const operator = new Operator(on, { host: hostname() });
const page = { page: 'job', scope: '', id: 'c' };
const sender = { ...everything, maySignal: true };

/** Runs the cart until it waits. @returns the values that it has received */
async function runCart(): Promise<unknown[]> {
  let items: unknown[] = [];
  const handler = on.jobs.handler(cart, async job => {
    await job.step('reserve', () => 1);
    for (items = []; ;) items.push((await job.waitForSignal('item', { timeout: '1d' }))?.value);
  });
  await on.jobs.submit(cart.create(null, { id: 'c' }));
  await on.jobs.executor({ lease: false, handlers: [handler] }).runUntilIdle();

  return items;
}

test('the dashboard shows the rounds of a signal, and its form sends the next one once', async () => {
  await runCart();
  await on.jobs.signal(cart, 'c', 'item', 'tea');
  await runCart();
  const { text } = await visitor.get(page, sender);
  const [, step, since] = /name="step" value="(\d+)".*?name="since" value="(\d+)"/s.exec(text)!;
  const send = () => visitor.post(page, { action: 'signal', step: step!, since: since!, value: '"cup"' }, sender);

  expect(textOf(text)).toMatch(
    /This sends item:2 , round 2.*item signal, round 1 done.*item:2 signal, round 2 waiting/,
  );
  expect(text).not.toContain(':onCancel');
  expect(await visitor.noticeOf(await send())).toContain('The signal was sent');
  expect(await visitor.noticeOf(await send())).toContain('has this signal already');
  expect(await runCart()).toEqual(['tea', 'cup']);
});

test('the command line sends the next round, or an exact one, and shows a rejected value', async () => {
  const send = async (name: string, json: string) => (await operator.types('signal', 'c', name, json)).code;
  await runCart();

  expect([await send('item', '"tea"'), await send('item', '42'), await send('item', '"cup"')]).toEqual([0, 0, 0]);
  expect(await runCart()).toEqual(['tea', 'cup']);
  const { out } = await operator.types('show', 'c');
  expect(out).toMatch(/^item:2 +signal, round 2 +rejected.*^item:4 +signal, round 4 +waiting.*run: signal c item:4/ms);
  expect([await send('item:4', '"pot"'), await send('item:4', '"pot"')]).toEqual([0, 1]);
});

test('both refuse a signal after a timeout with `isLast`', async () => {
  await runCart();
  const { text } = await visitor.get(page, sender);
  const [, step, since] = /name="step" value="(\d+)".*?name="since" value="(\d+)"/s.exec(text)!;
  const handler = on.jobs.handler(cart, async job => {
    await job.waitForSignal('item', { timeout: '1d', isLast: true });
    await job.sleep('reserve:later', '1d');
  });
  await on.orm.em.execute(`update durable_job_step set deadline = 1 where name = 'item'`);
  await on.jobs.runNow('c');
  await on.jobs.executor({ lease: false, handlers: [handler] }).runUntilIdle();

  const posted = await visitor.post(page, { action: 'signal', step: step!, since: since!, value: '"cup"' }, sender);
  const typed = await operator.types('signal', 'c', 'item', '"cup"');

  expect(await visitor.noticeOf(posted)).toContain('stopped waiting');
  expect([typed.code, typed.out + typed.err]).toEqual([1, expect.stringContaining('has stopped waiting')]);
});

test('both explain a cancel job, and why its workflow needs `redo`', async () => {
  await runCart();
  await on.jobs.cancel('c');
  const [{ id }] = (await on.jobs.admin.list({ names: ['cart.release'] })).jobs as [never];

  expect(textOf((await visitor.get({ ...page, id })).text)).toContain(
    'Created by a cancellation The cart job c was cancelled.',
  );
  expect(textOf((await visitor.get(page)).text)).toMatch(
    new RegExp(`its onCancel job ${id as string}\\s+undoes its steps`),
  );
  expect((await operator.types('show', id)).out).toMatch(/CREATED BY A CANCELLATION\n +c .*cancelled +cart/);
  expect(await visitor.noticeOf(await visitor.post(page, { action: 'retry' }))).toContain('may have undone');
  expect(await visitor.noticeOf(await visitor.post(page, { action: 'repair', priority: '2' }))).toContain(
    'may have undone',
  );
  for (const attempts of ['--attempts=remaining', '--attempts=new']) {
    expect(await operator.types('retry', attempts, 'c')).toMatchObject({
      code: 1,
      out: expect.stringContaining('retry --redo'),
    });
  }
  expect((await operator.types('retry', 'c', '--redo', 'reserve')).err).toContain('has succeeded');
  expect((await on.jobs.get('c'))!.state).toBe('cancelled');
});

test('both show an interrupted step, and a cancel job that waits for a member', async () => {
  const pack = defineJob<null>()({ name: 'cart.pack' });
  const order = defineWorkflow<null>()({ name: 'order', steps: ['stage', 'parts', 'charge'], onCancel: release });
  const [packing, packed] = [latch(), latch()];
  const handlers = [
    on.jobs.handler(order, async job => {
      await job.transactionalStep('stage', em => job.stageBatch(em, 'parts', [pack.create(null)]));
      await job.step('charge', () => packing.opened.then(cancel).then(() => aborted(job.signal)));
    }),
    on.jobs.handler(pack, () => (packing.open(), packed.opened)),
    on.jobs.handler(release, () => {}),
  ];
  const cancel = AsyncResource.bind(() => on.jobs.cancelWorkflow('c'));
  const executor = on.jobs.executor({ lease: false, handlers, concurrency: 3, pollInterval: 20 });
  const waiting = async () => {
    const { jobs } = await on.jobs.admin.list({ names: [release.name], states: ['queued'] });
    return jobs.find(job => job.attemptCount > 0);
  };
  await on.jobs.submit(order.create(null, { id: 'c' }));
  await executor.start();

  try {
    await until(async () => (await waiting()) !== undefined);
    const { id } = (await waiting())!;

    expect(textOf((await visitor.get({ ...page, id })).text)).toContain('waits for the cancelled members');
    expect((await operator.types('show', id)).out).toMatch(/waits for the cancelled\s+batch\s+members/);
    expect(textOf((await visitor.get(page)).text)).toContain('charge step interrupted');
    expect((await operator.types('show', 'c')).out).toMatch(/^charge +step +interrupted/m);
  } finally {
    packed.open();
    await executor.stop();
  }
});
