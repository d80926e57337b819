// Live updates, Back and slow double clicks never put another action where the user clicks.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test } from 'node:test';
import { fail, note, openEmptySite, start } from './empty-site.ts';
import { settled, stopAnimations } from './layout.mjs';
import { looksIn, stopClock } from './looks.mjs';
import { add, approveTwice, runWorkflows } from './rows.mjs';
import { options, visit } from './visit.mjs';

const phone = { viewport: { width: 390, height: 844 }, hasTouch: true, isMobile: true };

for (const [name, context] of Object.entries({ 'the pointer is far away': {}, 'a finger will tap': phone })) {
  still(
    `a new row waits for a refresh although ${name}, and the page says so`,
    async ({ site, page, open, refresh }) => {
      for (const queue of ['b', 'c']) await add.queue(site, queue);
      await open('page=queues');
      const place = await centerOf(buttonOf(page, 'b', 'Pause'));
      await add.queue(site, 'a');

      await refresh();

      assert.ok(await isOutdated(page));
      await (context.hasTouch ? page.touchscreen.tap(...place) : page.mouse.click(...place));
      await page.locator('main > .notice').waitFor();
      assert.deepEqual(await pausedQueues(site), ['b']);
    },
    context,
  );
}

still('the link of a page that is held back shows the new rows', async ({ site, page, open, refresh }) => {
  await add.schedule(site, 'b');
  await open('page=recurring');
  await add.schedule(site, 'a');
  await refresh();

  await page.getByRole('link', { name: 'Page changed' }).click();

  await buttonOf(page, 'a', 'Pause').waitFor();
  assert.ok(!(await isOutdated(page)));
});

still('Pause does not turn into Resume', async ({ site, page, open, refresh }) => {
  await add.queue(site, 'a');
  await open('page=queues');
  await site.jobs.queues.pause('a');

  await refresh();

  assert.ok(await buttonOf(page, 'a', 'Pause').isVisible());
  assert.ok(await isOutdated(page));
  await site.jobs.queues.resume('a');
  await refresh();
  assert.ok(!(await isOutdated(page)));
});

still('counts change under the pointer, also with a new CSRF token', async ({ site, page, open, refresh }) => {
  await add.queue(site, 'a');
  await open('page=queues');
  await buttonOf(page, 'a', 'Pause').hover();
  await site.jobs.submit(note.create({}, { id: 'second', queue: 'a' }));

  await refresh();

  assert.equal(await page.locator('[data-label="Due now"]').textContent(), '2');
  assert.ok(!(await isOutdated(page)));
});

still('a banner above the rows waits', async ({ site, page, open, refresh }) => {
  for (const id of ['d', 'c', 'b']) await add.deadLetter(site, id);
  await open('page=messages&view=received');
  const place = await centerOf(buttonOf(page, 'c', 'Replay'));
  await site.jobs.inbox.replay('d', 'billing');

  await refresh();

  assert.equal(await page.evaluate(at => document.elementFromPoint(...at).form.elements.id.value, place), 'c');
  assert.ok(await isOutdated(page));
});

still('the row under the pointer leaves only after the pointer has', async ({ site, page, open, refresh }) => {
  await add.refusedMessage(site, 'a');
  await open('page=messages&view=stopped');
  await page.getByRole('link', { name: 'a', exact: true }).hover();
  await site.jobs.outbox.resend({ ids: ['a'] }, { limit: 1 });

  await refresh();
  assert.ok(await buttonOf(page, 'a', 'Resend').isVisible());

  await page.mouse.move(0, 0);
  await refresh();
  assert.equal(await page.getByRole('row').count(), 0);
});

still('the keyboard keeps its row, and the page says that it has changed', async ({ site, page, open, refresh }) => {
  await add.schedule(site, 'b');
  await open('page=recurring');
  await buttonOf(page, 'b', 'Pause').focus();
  await refresh();
  assert.ok(!(await isOutdated(page)));
  await add.schedule(site, 'a');

  await refresh();

  assert.ok(await isOutdated(page));
  await page.keyboard.press('Enter');
  await buttonOf(page, 'b', 'Resume').waitFor();
});

still('the link to new jobs moves no row', async ({ site, page, open, refresh }) => {
  await add.waitingJob(site, 'b');
  await open('page=jobs');
  const place = await centerOf(page.locator('td.pick input'));
  await add.waitingJob(site, 'a');

  await refresh();

  assert.deepEqual(await centerOf(page.locator('td.pick input')), place);
  assert.match(await page.locator('.news a:visible').textContent(), /new jobs? · Refresh/);
});

still('an outdated notice leaves without moving a button', async ({ site, page, open, refresh }) => {
  await add.failedJob(site, 'a');
  await open('page=job&scope=&id=a');
  await page.locator('summary', { hasText: 'Retry' }).click();
  await page.getByRole('button', { name: 'Retry' }).click();
  await page.locator('main > .notice').waitFor();
  const cancel = page.locator('summary', { hasText: 'Cancel' });
  await cancel.hover();
  const place = await centerOf(cancel);
  await site.jobs.store.tryStart({ scope: '', id: 'a' }, 'by-hand');

  await refresh();

  assert.ok(!(await page.locator('main > .notice').isVisible()));
  assert.deepEqual(await centerOf(cancel), place);
});

still('the buttons of a job follow its state while the pointer is elsewhere', async ({ site, page, open, refresh }) => {
  const attempt = await start(site.jobs, note.create({}, { id: 'a' }));
  await open('page=job&scope=&id=a');
  await site.jobs.store.settle([{ ...attempt, progress: null, outcome: 'succeeded', resultRef: null }]);

  await refresh();

  assert.ok(await page.locator('summary', { hasText: 'Run again' }).isVisible());
  await page.locator('summary', { hasText: 'Run again' }).hover();
  await refresh();
  assert.ok(!(await isOutdated(page)));
});

still('the form of one wait does not turn into that of the next', async ({ site, page, open, refresh }) => {
  await add.waitingWorkflow(site, 'a');
  await open('page=job&scope=&id=a');
  await site.jobs.scope('').sendSignal('a', 'approved:first', { value: true });
  await runWorkflows(site, approveTwice);

  await refresh();

  assert.match(await page.locator('form:has(textarea)').textContent(), /approved:first/);
  assert.ok(await isOutdated(page));
});

still('Back restores no value into the next wait, and a repeat sends nothing', async ({ site, page, open }) => {
  const send = async () => {
    await page.locator('summary', { hasText: 'Send signal' }).click();
    assert.equal(await page.getByLabel('Value').inputValue(), '');
    await page.getByLabel('Value').fill('true');
    await page.getByRole('button', { name: 'Send signal' }).click();
    await page.locator('main > .notice').waitFor();
    await runWorkflows(site, approveTwice);
  };
  await add.waitingWorkflow(site, 'a');
  await open('page=job&scope=&id=a');
  await send();

  await page.goBack();
  await send();
  assert.equal((await site.jobs.get('a')).state, 'queued');

  await page.goBack();
  await page.reload();
  await send();
  assert.equal((await site.jobs.get('a')).state, 'succeeded');
});

still('Back ticks no other row', async ({ site, page, open }) => {
  await add.waitingJob(site, 'b');
  await open('page=jobs');
  await page.locator('td.pick input').check();
  await open('page=queues');
  await add.waitingJob(site, 'a');

  await page.goBack();

  assert.equal(await page.locator('td.pick input').count(), 2);
  assert.equal(await page.locator('td.pick :checked').count(), 0);
});

still('the next page ignores a click at the same place only while it is dimmed', async ({ site, page, open }) => {
  await add.queue(site, 'a');
  await open('page=queues');
  const resumeAnimations = await stopAnimations(page);
  const place = await centerOf(buttonOf(page, 'a', 'Pause'));
  await page.mouse.click(...place);

  await expectIgnored(page, place, buttonOf(page, 'a', 'Resume'));
  assert.deepEqual(await pausedQueues(site), ['a']);

  await resumeAnimations();
  await settled(page);
  await page.mouse.click(...place);
  await buttonOf(page, 'a', 'Pause').waitFor();
});

still('a double click on a link does not confirm the preview that it opens', async ({ site, page, open }) => {
  await add.failedJob(site, 'a');
  await open('page=bulk&do=bulk-retry&view=failed');
  const confirm = page.getByRole('button', { name: 'Retry 1 job' });
  const place = await centerOf(confirm);
  await open('page=jobs&view=failed');
  const resumeAnimations = await stopAnimations(page);
  await page.getByRole('link', { name: 'Retry all' }).evaluate(moveTo, place);
  await page.mouse.click(...place);

  await expectIgnored(page, place, confirm);

  await resumeAnimations();
  await settled(page);
  await page.mouse.click(...place);
  await page.locator('main > .notice.good').waitFor();
});

still('a double click on an action does not follow a link of its result', async ({ site, page, open }) => {
  await add.queue(site, 'a');
  await open('page=queues');
  const link = page.getByRole('link', { name: 'a', exact: true });
  const place = await centerOf(link);
  await stopAnimations(page);
  await buttonOf(page, 'a', 'Pause').evaluate(moveTo, place);
  await page.mouse.click(...place);
  await buttonOf(page, 'a', 'Resume').waitFor();

  await expectIgnored(page, place, link);
});

still('the result of an action dims its buttons and ignores the pointer at first', async ({ site, page, open }) => {
  for (const id of 'dcba') await add.refusedMessage(site, id);
  await open('page=messages&view=stopped');
  const resumeAnimations = await stopAnimations(page);
  const place = await centerOf(buttonOf(page, 'b', 'Resend'));
  await buttonOf(page, 'a', 'Resend').click();
  await page.locator('main > .notice').waitFor();
  assert.deepEqual(await centerOf(buttonOf(page, 'c', 'Resend')), place);

  await expectIgnored(page, place, buttonOf(page, 'c', 'Resend'));

  await resumeAnimations();
  await buttonOf(page, 'b', 'Resend').click();
  await page.getByText('Message b:').waitFor();
});

for (const width of [1280, 360]) {
  still(
    `the result of an action keeps a scrolled list in place, and every button within reach, at ${width} px`,
    async ({ site, page, open, refresh }) => {
      for (const queue of 'bcdefghijklmnopq') await add.queue(site, queue);
      await open('page=queues');
      await buttonOf(page, 'm', 'Pause').evaluate(button => button.scrollIntoView({ block: 'center' }));
      const [, top] = await centerOf(buttonOf(page, 'l', 'Pause'));

      await buttonOf(page, 'm', 'Pause').click();

      await page.locator('main > .notice').waitFor();
      await page.waitForLoadState();
      assert.equal((await centerOf(buttonOf(page, 'l', 'Pause')))[1], top);
      await add.queue(site, 'a');
      await refresh();
      await page.evaluate(() => scrollTo(0, document.body.scrollHeight));
      const notice = await page.locator('main > .notice').boundingBox();
      assert.equal(Math.round(notice.y + notice.height), 600);
      for (const control of [buttonOf(page, 'q', 'Pause'), page.getByRole('link', { name: 'Page changed' })]) {
        const { y, height } = await control.boundingBox();
        assert.ok(y + height <= notice.y);
      }
    },
    { viewport: { width, height: 600 } },
  );
}

const groupedLists = {
  'page=failed': add.failedJob,
  'page=messages&view=groups': add.deadLetter,
};
for (const [query, addFailure] of Object.entries(groupedLists)) {
  still(`a group counts its new failures under the pointer: ${query}`, async ({ site, page, open, refresh }) => {
    await addFailure(site, 'a');
    await open(query);
    await page.locator('td .button').first().hover();
    await addFailure(site, 'b');

    await refresh();

    assert.equal(await page.locator('td.number').textContent(), '2');
    assert.ok(!(await isOutdated(page)));
  });
}

still('a group that overtakes another keeps its place', async ({ site, page, open, refresh }) => {
  const timeOut = id => fail(site.jobs, note.create({}, { id }), 'Error: timed out');
  await timeOut('a');
  for (const id of 'bc') await add.failedJob(site, id);
  await open('page=failed');
  for (const id of 'de') await timeOut(id);

  await refresh();

  assert.deepEqual(await page.locator('td.number').allTextContents(), ['2', '3']);
  assert.ok(await isOutdated(page));
});

still('the counts of the other rows go on while a new row waits', async ({ site, page, open, refresh }) => {
  for (const queue of 'bc') await add.queue(site, queue);
  await open('page=queues');
  await add.queue(site, 'a');
  await site.jobs.submit(note.create({}, { id: 'second', queue: 'c' }));

  await refresh();

  assert.deepEqual(await page.locator('[data-label="Due now"]').allTextContents(), ['1', '2']);
  assert.ok(await isOutdated(page));
});

still('after Back, a link to the same page makes its forms new requests', async ({ site, page, open }) => {
  const pause = async () => {
    await buttonOf(page, 'a', 'Pause').click();
    await page.locator('main > .notice').waitFor();
  };
  await add.queue(site, 'a');
  await open('page=queues');
  await pause();
  await site.jobs.queues.resume('a');
  await page.goBack();

  await Promise.all([page.waitForEvent('load'), page.getByRole('link', { name: 'Refresh', exact: true }).click()]);
  await pause();

  assert.deepEqual(await pausedQueues(site), ['a']);
});

still(
  'an error page shows the page when the database is back',
  async ({ t, site, page, open }) => {
    t.mock.method(console, 'error', () => {});
    const execute = statement => site.orm.em.fork().execute(statement);
    await add.schedule(site, 'a');
    await execute('alter table durable_recurring_job rename to elsewhere');
    await open('page=recurring#main');
    assert.equal(await looksIn(page, 5000), 1);
    assert.ok(await page.getByText('retries automatically').isVisible());
    await execute('alter table elsewhere rename to durable_recurring_job');

    await page.clock.runFor(10_000);

    await buttonOf(page, 'a', 'Pause').waitFor();
  },
  { expected: /status of 500/ },
);

function still(title, use, context) {
  test(title, options, async t => {
    const formFields = Object.defineProperty({}, 'csrf', { get: () => randomUUID(), enumerable: true });
    const site = await openEmptySite(t, { formFields, mayReadMessages: true });

    const inPage = async (page, open) => {
      const refresh = async () => {
        // Auto-refreshes share some results for four seconds, unless a page that was opened has renewed them.
        await (await fetch(page.url())).text();
        assert.ok((await looksIn(page, 5000)) > 0);
      };
      await stopClock(page);
      await use({ t, site, page, open, refresh });
    };
    await visit(site.address, inPage, context);
  });
}

function buttonOf(page, id, name) {
  const row = page.getByRole('row').filter({ has: page.getByRole('link', { name: id, exact: true }) });
  return row.getByRole('button', { name, exact: true });
}

async function centerOf(locator) {
  const { x, y, width, height } = await locator.boundingBox();
  return [x + width / 2, y + height / 2];
}

/** Runs in the page. Which controls of two pages share a place depends on the window and the fonts. */
function moveTo(control, [x, y]) {
  Object.assign(control.style, { position: 'fixed', zIndex: 9, left: `${x - 8}px`, top: `${y - 8}px` });
}

async function expectIgnored(page, place, control) {
  await control.waitFor();
  await page.waitForLoadState();
  await control.evaluate(it => it.addEventListener('click', () => (window.isClicked = true)));

  await page.mouse.click(...place);

  assert.equal(await page.evaluate(() => window.isClicked), undefined);
  assert.equal(await control.evaluate(it => getComputedStyle(it).opacity), '0.4');
}

function isOutdated(page) {
  return page.getByRole('link', { name: 'Page changed · Refresh' }).isVisible();
}

async function pausedQueues({ jobs }) {
  return (await jobs.queues.list()).filter(({ isPaused }) => isPaused).map(({ name }) => name);
}
