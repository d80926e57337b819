import { beforeEach, expect, test } from '@jest/globals';
import { PermanentError } from '../../src/index.ts';
import { aSubmission, anExecutor, buildReport, sendMail, useJobs } from '../support/builders.ts';
import { failJob } from './support/failed-job.ts';
import { textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);

beforeEach(() => on.orm.em.fork().execute('delete from durable_inbox_message'));
beforeEach(() => on.orm.em.fork().execute('delete from durable_outbox_message'));

async function textOfPage(of = visitor): Promise<string> {
  return textOf((await of.get()).text);
}

test('the overview is the first page, and says when everything is healthy', async () => {
  expect(await textOfPage()).toContain('No problems found');
});

test('failed jobs are grouped by error, with a link to them', async () => {
  for (const [index, host] of ['10.0.0.7', '10.0.0.8'].entries()) {
    await failJob(on, aSubmission({ id: `order-${index}` }), { error: `Error: connect ${host}` });
  }
  await failJob(on, aSubmission({ id: 'order-2' }), { outcome: 'interrupted', reason: 'lease_lapsed' });
  const { text } = await visitor.get();

  expect(textOf(text)).toMatch(/2 problems need attention.* 2 mail.send jobs failed.*1 mail.send job was interrupted/);
  const [, href] = /href="(\?page=jobs&#38;view=failed&#38;group=[^"]+)"/.exec(text)!;
  const listed = textOf((await visitor.get(Object.fromEntries(new URLSearchParams(href!.replaceAll('&#38;', '&'))))).text);
  expect(listed).toMatch(/order-1 .*order-0 /);
  expect(listed).not.toContain('order-2');
}); // prettier-ignore

test.each([
  [4, /(1 mail.send job failed.*){4}/],
  [5, /2 more failed in 2 other groups. mail.send/],
])('the jobs of %i groups are all named', async (count, expected) => {
  for (const error of ['refused', 'reset', 'closed', 'unknown', 'full'].slice(0, count)) {
    await failJob(on, aSubmission({ id: error }), { error });
  }

  expect(await textOfPage()).toMatch(expected);
});

test('failures from an earlier day no longer need attention', async () => {
  await failJob(on, aSubmission());
  on.clock.advance(86_400_001);

  expect(await textOfPage()).toContain('No problems found');
});

test('unserved jobs and silent executors come first', async () => {
  await on.orm.em.fork().execute('delete from durable_executor');
  await on.jobs.submit(aSubmission({ definition: buildReport }));
  expect(await textOfPage()).toContain('No executor is active, and 1 job is waiting.');
  expect(await textOfPage()).toContain('unhandled no executor handles report.build');

  const definitions = [{ name: sendMail.name, version: sendMail.version }];
  await on.store.register(anExecutor({ leaseUntil: on.clock.now(), metadata: { definitions } }));
  on.clock.advance(180_000);
  expect(await textOfPage()).toMatch(/Executor billing is unresponsive: its lease expired 3 min ago.*No executor handles report.build@2 : 1 job is waiting/); // prettier-ignore
});

test('a dead-lettered incoming message needs attention for a day', async () => {
  await on.jobs.unitOfWork.consume({ id: 'payment-1', name: 'paid', version: '1', content: '{}' }, 'billing', () => {
    throw new PermanentError('no such order');
  });
  expect(await textOfPage()).toContain('1 received message failed permanently in the last 24 hours.');

  on.clock.advance(86_400_001);
  expect(await textOfPage()).toContain('No problems found');
});

test('a queue is late when its lag exceeds the limit', async () => {
  await on.jobs.submit(aSubmission());
  on.clock.advance(240_000);

  expect(await textOfPage(new Visitor(on, { maxLag: '5m' }))).toContain('No problems found');
  expect(await textOfPage(new Visitor(on, { maxLag: '3m' }))).toContain('Queue default is 4 min behind.');
});

test('a queue shows its running job, whether or not its executor is active', async () => {
  const job = aSubmission({ id: 'slow', queue: 'reports' });
  await on.jobs.submit(job);
  await on.store.register({ id: 'busy', name: 'busy', host: 'h', leaseUntil: null, metadata: {} });
  await on.store.tryStart(job, 'busy');
  expect(await textOfPage()).toMatch(/Queues .* reports /);

  await on.orm.em.fork().execute('delete from durable_executor');
  on.clock.advance(60_000);
  expect(await textOfPage()).toMatch(/running without an active executor.* reports /);
});
