import assert from 'node:assert/strict';
import { test } from 'node:test';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { Jobs, PermanentError } from '../../src/index.ts';
import { nats } from '../../src/transports/nats/index.ts';
import { NatsServer } from '../brokers/support/nats-server.ts';
import { until } from '../support/until.ts';
import { openEmptySite } from './empty-site.ts';
import { outgoing } from './incident.mjs';
import { accessibilityProblems, fits } from './layout.mjs';
import { options, visit } from './visit.mjs';

const programs = NatsServer.find();
const markup = '<img src=x onerror=alert(1)>';
const content = { note: markup, token: 'tok_4711' };
const skip = options.skip || (programs === null && !process.env.REQUIRE_SERVERS);

test(
  "an operator reads another service's failed message, and repairs a bad deployment",
  { ...options, skip },
  async t => {
    const { address, orm } = await openEmptySite(t, { mayReadMessages: true });
    const jobs = new Jobs({ orm, unitOfWork: { maxFailures: 0 } });
    const server = await NatsServer.start(programs);
    const client = await connect({ servers: server.url });
    const broker = nats({
      connection: { servers: server.url },
      logger: { info() {}, warn() {}, error: console.error },
    });
    const handled = [];
    let isFixed = false;
    let consumer;

    try {
      const manager = await jetstreamManager(client);
      await manager.streams.add({ name: 'events', subjects: ['order.*'] });
      await manager.consumers.add('events', { durable_name: 'billing', ack_policy: 'explicit' });
      const source = { stream: 'events', durable: 'billing' };
      consumer = await broker.consume(jobs, source, async (_, { id }) => {
        if (id === 'h-1') throw new Error('no such account');
        if (!isFixed) throw new PermanentError('unknown currency');
        handled.push(id);
      });
      await broker.publish(
        [
          outgoing('m-1', 'order.paid', 'order:42', content),
          outgoing('m-2', 'order.paid', 'order:42', content),
          outgoing('m-3', 'order.tested', markup, content),
          outgoing('h-1', 'order.placed', 'order:7', content),
          outgoing('h-2', 'order.placed', 'order:7', content),
        ],
        new AbortController().signal,
      );
      await until(async () => (await jobs.inbox.list()).messages.filter(({ stored }) => stored).length === 4);
      await until(async () => (await jobs.inbox.heldKeys()).keys[0]?.nextId === 'h-2');
      isFixed = true;

      await visit(address, repair, { reducedMotion: 'reduce' });

      await until(() => handled.length === 3);
      assert.deepEqual(
        handled.filter(id => id !== 'h-2'),
        ['m-1', 'm-2'],
      );
      assert.deepEqual((await jobs.inbox.list()).messages, []);
    } finally {
      await consumer?.stop();
      await Promise.all([broker.close(), client.close()]);
      await server.stop();
    }
  },
);

async function repair(page, open) {
  await open('');
  await check(page, 'the overview');
  const held = page.getByRole('row').filter({ hasText: 'order:7' });
  await held.locator('summary', { hasText: 'Skip' }).click();
  await held.getByRole('button', { name: 'Skip message' }).click();
  await page.getByRole('heading', { name: 'No held keys' }).waitFor();

  await open('');
  await page.getByRole('searchbox').fill('order 42');
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: 'm-1' }).click();
  assert.match(
    await page.locator('pre.json').textContent(),
    /"note": "<img src=x onerror=alert\(1\)>",\s+"token": "‹hidden/,
  );
  await check(page, 'the message');

  await open('');
  await page.getByRole('link', { name: 'Dead letters' }).click();
  await page.getByRole('link', { name: 'View as list' }).click();
  await check(page, 'the list');
  await page.getByRole('row').filter({ hasText: 'm-2' }).getByRole('button', { name: 'Replay' }).click();
  await page.getByRole('button', { name: 'Replay out of order' }).waitFor();
  await check(page, 'the question about the order');
  await page.getByRole('link', { name: 'Back', exact: true }).click();
  await page.locator('summary', { hasText: 'Filter' }).click();
  await page.getByLabel('Message name').fill('order.paid');
  await page.getByLabel('Failed since').fill('2h');
  await page.getByRole('button', { name: 'Apply' }).click();
  await page.getByRole('link', { name: 'Replay all' }).click();
  await page.getByText('2 stored:').waitFor();
  await check(page, 'the preview');
  await page.getByLabel('Replay out of order').check();
  await page.getByRole('button', { name: 'Replay 2 dead letters' }).click();
  await page.getByText('2 messages will be replayed.').waitFor();

  await page.getByRole('link', { name: 'Message name order.paid' }).click();
  const row = page.getByRole('row').filter({ hasText: markup });
  await row.locator('summary', { hasText: 'Discard' }).click();
  await row.getByRole('button', { name: 'Discard dead letter' }).click();
  await page.getByText('The dead letter was discarded.').waitFor();
}

async function check(page, name) {
  await page.waitForLoadState();
  assert.equal(await page.locator('img').count(), 0, name);
  for (const width of [360, 1280]) {
    await page.setViewportSize({ width, height: 740 });
    await fits(page, `${name} at ${width} px`);
  }
  assert.deepEqual(await accessibilityProblems(page), [], name);
}
