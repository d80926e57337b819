// Forms with hostile text must submit it unchanged, which is checked in the database.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PermanentError } from '../../src/index.ts';
import { fail, note, openEmptySite } from './empty-site.ts';
import { hostile } from './hostile-text.ts';
import { options, visit } from './visit.mjs';

const text = `&amp;%41+#  ${hostile.slice(0, 130)}`;
const id = text.replace(/[^!-~]/g, '/').slice(0, 80);
const job = note.create({ [text]: hostile, password: text }, { id, scope: text, queue: text });
const key = new URLSearchParams({ scope: text, id });

sendsBack('payload and queue of a job that is edited', async ({ page, open, jobs, own }) => {
  await fail(jobs, job, hostile);
  await open(`page=edit&${key}`);
  await page.getByLabel('Priority').fill('7');

  await send(page, 'Save and retry');

  const { state, priority, queue, repairedPayload } = await own.get(id, { payload: true });
  assert.deepEqual([state, priority, queue, repairedPayload], ['queued', 7, text, null]);
});

sendsBack(
  'a payload that is refused',
  async ({ page, open, jobs }) => {
    await jobs.submit(job);
    await open(`page=edit&${key}`);
    await page.locator('textarea').fill(`\n${hostile}`);

    await send(page, 'Save');

    assert.equal(await page.locator('textarea').inputValue(), `\n${hostile}`);
  },
  { expected: /status of 422/ },
);

sendsBack('the reason for cancelling', async ({ page, open, jobs, own }) => {
  await jobs.submit(job);
  await open(`page=job&${key}`);
  await page.locator('summary', { hasText: 'Cancel' }).click();
  await page.getByLabel('Reason').fill(text);

  await send(page, 'Cancel job');

  assert.equal((await own.get(id)).cancelReason, text);
});

sendsBack('a filter, and the job that is ticked', async ({ page, open, jobs, own }) => {
  await fail(jobs, job, hostile);
  const filter = { page: 'jobs', view: 'failed', scope: text, queue: text, text: id };
  await open(new URLSearchParams(filter));
  await page.locator('summary', { hasText: 'Filter' }).click();
  await send(page, 'Apply');
  assert.deepEqual(Object.fromEntries(new URL(page.url()).searchParams), filter);

  await page.locator('td.pick input').check();
  await send(page, 'Retry selected');
  await send(page, 'Retry 1 job');

  assert.equal((await own.get(id)).state, 'queued');
});

sendsBack('the name of a queue', async ({ page, open, jobs }) => {
  await jobs.submit(job);
  await open('page=queues');

  await send(page, 'Pause');

  assert.deepEqual(
    (await jobs.queues.list()).map(({ name, isPaused }) => [name, isPaused]),
    [[text, true]],
  );
});

sendsBack('a limit key, also with line breaks', async ({ page, open, jobs }) => {
  const limitKey = `../a\nb\r\u001b[2J👩‍💻${text.slice(0, 100)}.`;
  await jobs.limits.set(limitKey, { concurrency: 1 });
  await open('page=limits');
  await Promise.all([page.waitForEvent('load'), page.locator('td a.id').click()]);

  await send(page, 'Pause');

  assert.deepEqual(
    (await jobs.limits.list()).map(({ key, isPaused }) => [key, isPaused]),
    [[limitKey, true]],
  );
});

sendsBack('scope and id of a recurring job', async ({ page, open, own }) => {
  await own.recurring.upsert(id, { cron: '0 6 1 * *', job });
  await open('page=recurring');

  await send(page, 'Pause');

  assert.equal((await own.recurring.get(id)).isPaused, true);
});

const message = { id, name: 'note', version: '1', content: '{}' };

sendsBack('the id of an outgoing message', async ({ page, open, jobs, orm }) => {
  await orm.em.fork().transactional(em => jobs.outbox.add(em, message));
  await open('page=messages&view=waiting');
  await page.locator('summary', { hasText: 'Discard' }).click();

  await send(page, 'Discard message');

  assert.equal((await jobs.outbox.list({ states: ['review'], reasons: ['discarded'] })).messages[0].id, id);
});

sendsBack('id and consumer of a received message', async ({ page, open, jobs }) => {
  await jobs.unitOfWork.consume(message, id, () => Promise.reject(new PermanentError(hostile)));
  await open('page=messages&view=received');

  await send(page, 'Replay');

  assert.deepEqual((await jobs.inbox.list()).messages, []);
});

function sendsBack(what, use, context) {
  test(`hostile text survives a form round trip: ${what}`, options, async t => {
    const { address, jobs, orm } = await openEmptySite(t);
    await visit(address, (page, open) => use({ page, open, jobs, orm, own: jobs.scope(text) }), context);
  });
}

async function send(page, name) {
  await Promise.all([page.waitForEvent('load'), page.getByRole('button', { name }).click()]);
  assert.equal(await page.locator('img, main script').count(), 0);
}
