import { beforeEach, expect, test } from '@jest/globals';
import { declaredMetadata } from '../../src/core/recurring/recurring-options.ts';
import { anExecutor, aSubmission, sendMail, useJobs } from '../support/builders.ts';
import { aMessage } from '../relay/world.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const operator = new Operator(on);

beforeEach(async () => {
  for (const table of ['durable_job_queue', 'durable_recurring_job', 'durable_outbox_message']) {
    await on.orm.em.fork().execute(`delete from ${table}`);
  }
});

test('a queue is paused, limited and resumed, and the audit trail records the actor', async () => {
  await on.jobs.submit([aSubmission({ queue: 'mail' }), aSubmission({ queue: 'mail' })]);

  expect((await operator.types('pause', 'mail')).out).toContain('✓ mail is paused. 2 queued, 0 running.');
  expect((await operator.types('limit', 'mail', '3')).out).toContain('✓ mail has a concurrency limit of 3.');
  expect((await operator.types('queues')).out).toMatch(/mail +2 +0 s +0 of 3 +– {2}paused, changed by ann@alpha/);
  expect(await operator.types('resume', 'mail', '--json')).toMatchObject({
    code: 0,
    err: 'shop: queue mail would be resumed.\n',
  });
  expect((await operator.types('limit', 'mail', 'none')).code).toBe(0);

  expect(await on.jobs.queues.list()).toMatchObject([{ name: 'mail', isPaused: false, maxRunning: null }]);
});

test('a queue without jobs is reported as probably misspelt', async () => {
  await on.jobs.submit(aSubmission({ queue: 'billing' }));

  expect((await operator.types('pause', 'biling')).err).toContain('This queue has no jobs. Did you mean billing?');
});

test('a queue of a shared database needs its name', async () => {
  const place = { host: 'laptop', answers: ['y'] };

  expect(await new Operator(on, place).types('pause', 'mail')).toMatchObject({ code: 2 });
  expect(await on.jobs.queues.list()).toEqual([]);
});

test.each([
  [['limit', 'mail']],
  [['limit', 'mail', '0']],
  [['limit', 'mail', '2', '3']],
  [['pause']],
  [['pause', 'a', 'b']],
])('%j is rejected', async args => {
  expect(await operator.types(...args)).toMatchObject({ code: 2, out: '' });
  expect(await on.jobs.queues.list()).toEqual([]);
});

test('recurring jobs are listed and controlled in any scope', async () => {
  const acme = on.jobs.scope('acme').recurring;
  await acme.upsert('nightly', { cron: '0 3 * * *', job: sendMail.create({}, { id: 'x', scope: 'acme' }) });

  expect((await operator.types('recurring')).out).toMatch(/nightly +acme +0 3 \* \* \* +UTC +mail\.send/);
  expect((await operator.types('recurring', 'pause', 'nightly')).out).toContain('✓ nightly is paused.');
  expect(await acme.get('nightly')).toMatchObject({ isPaused: true });
  await operator.types('recurring', 'resume', 'nightly');
  expect(await acme.get('nightly')).toMatchObject({ isPaused: false });
  expect((await operator.types('recurring', 'run', 'nightly')).code).toBe(0);
  expect(await on.jobs.admin.counts()).toMatchObject({ total: 1 });

  expect((await operator.types('recurring', 'remove', 'nightly')).code).toBe(2);
  expect((await operator.types('recurring', 'remove', 'nightly', '--yes', '--database', 'shop')).code).toBe(0);
  expect(await operator.types('recurring', 'run', 'nightly')).toMatchObject({ code: 1 });
});

test('recurring shows an interval, and a declared schedule that no executor fires', async () => {
  await on.jobs.recurring.upsert('sync', { every: '90m', job: sendMail.create({}) });
  await on.jobs.recurring.upsert('declared:a', {
    cron: '@daily',
    job: sendMail.create({}, { metadata: declaredMetadata }),
  });

  const { out } = await operator.types('recurring');
  expect(out).toMatch(/sync +every 1h30m +mail\.send/);
  expect(out).toMatch(/declared:a +0 0 \* \* \* +UTC .*no executor declares it/);

  await on.store.register(anExecutor({ id: 'declarer', metadata: { schedules: ['declared:a'] } }));
  expect((await operator.types('recurring')).out).not.toContain('no executor declares it');
});

test("a declared schedule's id needs no prefix, unless other schedules have that id", async () => {
  const upsert = (scope: string, id: string, metadata = {}) =>
    on.jobs.scope(scope).recurring.upsert(id, { cron: '@daily', job: sendMail.create({}, { metadata }) });
  const pause = (...args: string[]) => operator.types('recurring', 'pause', 'report', '--json', ...args);
  await upsert('', 'declared:report', declaredMetadata);
  expect(JSON.parse((await pause()).out)).toEqual({ id: 'declared:report', scope: '' });

  await upsert('acme', 'report');
  expect(JSON.parse((await pause()).out)).toEqual({ id: 'report', scope: 'acme' });

  await upsert('beta', 'report');
  expect(await pause()).toMatchObject({ code: 2, err: expect.stringContaining('exists in 2 scopes') });
  expect(JSON.parse((await pause('--scope', '')).out)).toEqual({ id: 'declared:report', scope: '' });
});

test("a message's error is masked in JSON too", async () => {
  await on.orm.em.fork().transactional(em => on.jobs.outbox.add(em, aMessage({ id: 'm1' })));
  await on.orm.em
    .fork()
    .execute(
      `update durable_outbox_message set state = 'review', stop_code = 'rejected', last_error = 'amqp://app:hunter2@mq token=abc'`,
    );

  expect(JSON.parse((await operator.types('messages', '--json')).out)).toMatchObject({
    outgoing: { messages: [{ id: 'm1', lastError: 'amqp://app:‹hidden›@mq token=‹hidden›' }] },
  });
});

async function addSentMessages(count: number): Promise<void> {
  await on.jobs.unitOfWork.execute(async ({ outbox }) => {
    for (let n = 0; n < count; n++) outbox.add(aMessage({ id: `m${n}` }));
    outbox.add(aMessage({ id: 'urgent' }), { sendBefore: new Date('2100-01-01') });
    outbox.add(aMessage({ id: 'paid', name: 'order.paid' }));
  });
  await on.orm.em.fork().execute(`update durable_outbox_message set state = 'sent', finished_at = created_at`);
  on.clock.advance(1000);
}

test('sent messages are resent after a preview, except those with a deadline', async () => {
  await addSentMessages(1001);
  const command = 'messages resend --state sent --name order.placed --since 2020-03-14T09:00:00Z'.split(' ');

  const unconfirmed = await operator.types(...command);
  expect(unconfirmed.code).toBe(2);
  expect(unconfirmed.out).toContain('1,001 messages would be resent.\n  1 skipped: sent with a deadline');
  expect(await on.jobs.outbox.counts()).toMatchObject({ pending: 0 });

  const { code, out } = await operator.types(...command, '--yes', '--json');
  expect([code, JSON.parse(out)]).toEqual([0, { matched: 1002, affected: 1001 }]);
  expect(await on.jobs.outbox.counts()).toMatchObject({ pending: 1001 });
});

test.each([
  ['--state Sent --since 1d', 0, '3 messages queued'],
  ['--state sent,sent --since 1d m1', 0, '1 message queued'],
  ['--state sent --since 1d urgent', 1, '1 skipped: sent with a deadline'],
  ['--state review --since 1d', 1, 'no matching messages'],
  ['--since 1d m1', 1, 'no matching messages'],
  ['--state review', 2, 'Specify message IDs, or filters'],
  ['--state sent', 2, '--state sent requires --since'],
  ['--state sent m1', 2, '--state sent requires --since'],
  ['--state sent,review --since 1d', 2, 'either --state review or --state sent'],
  ['--state sent --state review --since 1d', 2, 'either --state review or --state sent'],
  ['--state pending --since 1d', 2, 'Use one of: review, sent.'],
  ['--state sent --since 1d --limit 1', 2, 'use --before'],
])('messages resend %s exits with %d', async (args, expected, text) => {
  await addSentMessages(2);

  const { code, out, err } = await operator.types('messages', 'resend', ...args.split(' '), '--yes');

  expect(out + err).toContain(text);
  expect(code).toBe(expected);
});

test('messages in review are listed, resent and discarded', async () => {
  await on.orm.em.fork().transactional(async em => {
    for (const id of ['m1', 'm2', 'm3']) {
      await on.jobs.outbox.add(em, aMessage({ id }), { destination: 'billing' });
    }
  });
  await on.orm.em
    .fork()
    .execute(`update durable_outbox_message set state = 'review', stop_code = 'rejected' where id <> 'm3'`);

  const { out } = await operator.types('messages');
  expect(out).toContain('1 message pending');
  expect(out).toMatch(/m1 +order\.placed +billing/);
  expect((await operator.types('messages', 'resend')).code).toBe(2);
  expect((await operator.types('messages', 'resend', 'm1')).out).toContain('1 message queued for resending.');
  expect((await operator.types('messages', 'discard', '--destination', 'billing')).code).toBe(2);
  const named = ['--yes', '--database', 'shop'];
  expect((await operator.types('messages', 'discard', '--destination', 'billing', ...named)).out).toContain(
    '3 messages discarded.',
  );
  expect(await operator.types('messages', 'resend', 'm1')).toMatchObject({ code: 1 });
  expect(await operator.types('messages', 'replay', 'm1', 'billing')).toMatchObject({ code: 1 });
});
