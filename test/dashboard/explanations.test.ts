import { expect, test } from '@jest/globals';
import { aSubmission, useJobs } from '../support/builders.ts';
import { failJob } from './support/failed-job.ts';
import { idsIn } from './support/listed.ts';
import { everything, textOf, Visitor, type Answer } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);

/** The inputs of the first form that starts with `tag`. */
function inputsOf({ text }: Answer, tag: RegExp): Record<string, string> {
  const [form = ''] = text.slice(text.search(tag)).split('</form>');
  const inputs = form.replaceAll('&#34;', '\0').matchAll(/name="([^"]+)"\s+value="([^"]*)"/g);
  return Object.fromEntries(Array.from(inputs, ([, name, value]) => [name!, value!.replaceAll('\0', '"')]));
}

test('a mistyped rate is asked for again, and the other fields are kept', async () => {
  const address = { page: 'limits' };
  const refused = await visitor.post(address, { action: 'limit-key', key: '"bank"', concurrency: '5', rate: '40' });
  const form = inputsOf(refused, /<form method="post"/);
  expect([refused.status, form.rate]).toEqual([400, '40']);

  await visitor.post(address, { ...form, rate: '40/1m' });

  expect(await on.jobs.limits.list({ keys: ['bank'] })).toMatchObject([
    { limit: { concurrency: 5, rate: { max: 40 } } },
  ]);
});

test('a mistyped time is asked for again, and the other filters are kept', async () => {
  const query = { page: 'messages', view: 'dead', consumer: 'billing', since: 'soonish' };
  const refused = await visitor.get(query);

  expect(textOf(refused.text)).toContain('Invalid time "soonish".');
  expect(inputsOf(refused, /<form class="stack"/)).toEqual(query);
});

test('a blank queue name is asked for again', async () => {
  const { text } = await visitor.post({ page: 'queues' }, { action: 'pause-queue', typed: ' ' });

  expect(textOf(text)).toContain('Enter the name that your jobs use.');
});

test('a search stays in the scope of its tab', async () => {
  const user = { ...everything, scopes: ['acme', 'globex'] };
  for (const scope of user.scopes) await on.jobs.submit(aSubmission({ id: `order-${scope}`, scope }));
  const form = inputsOf(await visitor.get({ page: 'jobs', scope: 'globex' }, user), /<form class="search"/);

  const { headers } = await visitor.get({ ...form, find: 'order' }, user);

  const found = await visitor.get(Object.fromEntries(new URLSearchParams(headers.get('location')!)), user);
  expect(idsIn(found)).toEqual(['order-globex']);
});

test('the preview and the notice of a bulk retry count the dependent jobs', async () => {
  await failJob(on, aSubmission({ id: 'charge' }));
  await on.jobs.submit(['receipt', 'mail'].map(id => aSubmission({ id, after: [{ scope: '', id: 'charge' }] })));
  on.clock.advance(1000);
  const address = { page: 'bulk', do: 'bulk-retry', view: 'failed' };

  const preview = await visitor.get(address);
  const done = await visitor.post(address, inputsOf(preview, /<form method="post"/));

  expect(textOf(preview.text)).toContain('This also requeues up to 2 jobs');
  expect(await visitor.noticeOf(done)).toBe('1 job was requeued, with 2 dependent jobs.');
});

test('the audit card names what was edited before a retry', async () => {
  await failJob(on, aSubmission({ id: 'a' }));

  await visitor.post({ page: 'edit', scope: '', id: 'a' }, { action: 'repair', queue: 'slow' });

  const { text } = await visitor.get({ page: 'job', scope: '', id: 'a' });
  expect(textOf(text)).toContain('ann edited its queue, and retried it');
});
