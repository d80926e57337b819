// Pages that refresh themselves. The browser's clock moves only when a test moves it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { note, openEmptySite, start } from './empty-site.ts';
import { looksIn, stopClock } from './looks.mjs';
import { options, visit } from './visit.mjs';

const minute = 60_000;

live('a page shows what has changed every five seconds', async ({ page, jobs }) => {
  await jobs.cancel('first');
  assert.doesNotMatch(await textOf(page, 'state'), /cancelled/i);

  await looksAfter(page, 5000);

  assert.match(await textOf(page, 'state'), /cancelled/i);
  assert.match(await page.locator('[data-announce]').textContent(), /cancelled/i);
  await looksAfter(page, 5000);
});

live('a running job is looked at every two seconds', async ({ page, open, jobs }) => {
  await start(jobs, note.create({}, { id: 'second' }));
  await open('page=job&scope=&id=second');

  await looksAfter(page, 2000);
  await looksAfter(page, 2000);
});

live('a list counts what is new, and keeps its rows and ticks', async ({ page, open, jobs }) => {
  await open('page=jobs');
  const box = page.locator('td.pick input');
  await box.check();
  await box.blur();
  await jobs.submit(note.create({}, { id: 'second' }));

  await looksAfter(page, 5000);

  assert.match(await textOf(page, 'news'), /1 new job/);
  assert.deepEqual(await page.locator('td .id').allTextContents(), ['first']);
  assert.ok(await box.isChecked());
  assert.equal(await textOf(page, 'count waiting'), '2');
});

live('what has the focus is left alone until it loses it', async ({ page, jobs }) => {
  await page.locator('summary', { hasText: 'Cancel' }).focus();
  await jobs.cancel('first');

  await looksAfter(page, 5000);
  assert.match(await textOf(page, 'state'), /cancelled/i);
  assert.match(await page.locator(':focus').textContent(), /Cancel/);

  await page.locator(':focus').blur();
  await looksAfter(page, 5000);
  assert.match(await textOf(page, 'buttons'), /Retry/);
});

live('an open form keeps what was typed, also without the focus', async ({ page }) => {
  await page.locator('summary', { hasText: 'Cancel' }).click();
  const reason = page.getByLabel('Reason');
  await reason.fill('half a thou');
  await reason.blur();

  await looksAfter(page, 5000);

  assert.ok(await reason.isVisible());
  assert.equal(await reason.inputValue(), 'half a thou');
});

live('selected text stays selected', async ({ page }) => {
  const selected = () => page.evaluate(() => getSelection().toString());
  await page
    .locator('[data-live=facts] dd')
    .first()
    .evaluate(fact => getSelection().selectAllChildren(fact));
  const before = await selected();

  await looksAfter(page, 5000);

  assert.notEqual(before, '');
  assert.equal(await selected(), before);
});

live('a hidden tab fetches nothing, and catches up when it is shown', async ({ page, jobs }) => {
  await setHidden(page, true);
  await jobs.cancel('first');
  assert.equal(await looksIn(page, 10 * minute), 0);

  await setHidden(page, false);

  assert.equal(await looksIn(page, 0), 1);
  assert.match(await textOf(page, 'state'), /cancelled/i);
  await looksAfter(page, 5000);
});

const moves = {
  'a key': page => page.keyboard.press('Shift'),
  'the mouse': page => page.mouse.move(300, 300),
  'a tap, which moves no pointer': page => page.getByRole('button', { name: 'Resume' }).dispatchEvent('click'),
};
for (const [name, move] of Object.entries(moves)) {
  live(`a page pauses after 30 minutes alone, and goes on with ${name}`, async ({ page }) => {
    await page.clock.fastForward(30 * minute - 1000);
    assert.equal(await looksIn(page, 0), 1);

    assert.equal(await looksIn(page, 5000), 0);
    assert.match(await pollingText(page), /Updates paused/);
    assert.equal(await looksIn(page, 60 * minute), 0);

    await move(page);
    await page.getByText('Updates paused').waitFor({ state: 'hidden' });
    assert.equal(await looksIn(page, 0), 1);
    await looksAfter(page, 5000);
  });
}

const expected = /Failed to load resource/;
const errors = { server: route => route.fulfill({ status: 503 }), network: route => route.abort() };
for (const [name, answer] of Object.entries(errors)) {
  live(
    `errors of the ${name} double the interval up to a minute, until an answer comes`,
    async ({ page }) => {
      await page.route(/opened=/, answer);
      for (const seconds of [5, 10, 20, 40, 60, 60]) await looksAfter(page, seconds * 1000);
      assert.match(await pollingText(page), /Connection lost, retrying/);

      await page.unrouteAll();
      await looksAfter(page, minute);
      assert.equal(await pollingText(page), '');
      await looksAfter(page, 5000);
    },
    { expected },
  );
}

live('a request without an answer is given up after 30 seconds, and repeated', async ({ page }) => {
  await page.route(/opened=/, () => {}, { times: 1 });
  await Promise.all([page.waitForRequest(/opened=/), page.clock.runFor(5000)]);

  await page.clock.runFor(30_000);

  await page.getByText('Connection lost, retrying').waitFor();
  await looksIn(page, 10_000);
  assert.equal(await pollingText(page), '');
});

live(
  'who is signed out is told so, and asks no more',
  async ({ page }) => {
    await page.route(/opened=/, route => route.fulfill({ status: 403 }));

    await looksAfter(page, 5000);

    assert.match(await pollingText(page), /signed out/);
    assert.equal(await looksIn(page, 10 * minute), 0);
  },
  { expected },
);

live(
  'the page of a job that was deleted says so',
  async ({ page, jobs }) => {
    await jobs.cancel('first');
    await jobs.scope('').purge({ ids: ['first'] }, { limit: 1 });

    await looksAfter(page, 5000);

    assert.match(await pollingText(page), /no longer exists/);
  },
  { expected },
);

live('what an action answered goes away when the job has moved on', async ({ page, open, jobs }) => {
  await jobs.cancel('first');
  await open('page=job&scope=&id=first');
  await page.getByRole('button', { name: 'Retry' }).click();
  await page.getByText('The job was requeued').waitFor();
  await page.waitForLoadState();
  await looksAfter(page, 5000);
  assert.equal(await page.getByText('The job was requeued').count(), 1);
  await jobs.cancel('first');

  await looksAfter(page, 5000);

  assert.equal(await page.getByText('The job was requeued').isVisible(), false);
});

/** A test that begins on the page of the waiting job `first`. */
function live(title, use, context) {
  test(title, options, async t => {
    const { address, jobs } = await openEmptySite(t);
    await jobs.submit(note.create({}, { id: 'first' }));

    await visit(
      address,
      async (page, open) => {
        await stopClock(page);
        await open('page=job&scope=&id=first');
        await use({ page, open, jobs });
      },
      context,
    );
  });
}

async function looksAfter(page, ms) {
  assert.equal(await looksIn(page, ms - 1), 0, `it looks before ${ms} ms`);
  assert.equal(await looksIn(page, 1), 1, `it doesn't look after ${ms} ms`);
}

/** A headless browser treats all of its tabs as visible. */
function setHidden(page, isHidden) {
  return page.evaluate(value => {
    Object.defineProperty(document, 'hidden', { value, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
  }, isHidden);
}

function textOf(page, part) {
  return page.locator(`[data-live="${part}"]`).textContent();
}

function pollingText(page) {
  return page.locator('[data-polling]').textContent();
}
