// Times typed into a filter, by a user in Berlin.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Jobs, PermanentError } from '../../src/index.ts';
import { note, openEmptySite } from './empty-site.ts';
import { fits } from './layout.mjs';
import { options, visit } from './visit.mjs';

const list = 'page=messages&view=received';
const users = {
  'local times': { shown: '2026-03-05 14:00:00', listed: ['at-1430', 'at-1330'] },
  'a phone': { shown: '2026-03-05 14:00:00', listed: ['at-1430', 'at-1330'], viewport: { width: 360, height: 740 } },
  'the UTC setting': { shown: '2026-03-05 14:00:00 UTC', listed: ['at-1430'], times: 'utc' },
  'no scripts': { shown: '2026-03-05 14:00:00 UTC', listed: ['at-1430'], javaScriptEnabled: false },
};

for (const [name, { shown, listed, times = 'local', ...context }] of Object.entries(users)) {
  test(`with ${name}, a typed time means what the page shows`, options, async t => {
    const { address } = await siteWithDeadLetters(t);
    const use = async (page, open) => {
      await page.addInitScript(value => localStorage.setItem('mikro-orm-jobs.times', value), times);
      await open(list);

      // The last round submits the form as the page has filled it.
      for (const typed of ['2026-03-05 14:00', shown, null]) {
        await applyFilter(page, typed);
        assert.equal(await page.locator('.chip time').textContent(), shown);
        assert.deepEqual(await listedIn(page), listed);
        assert.doesNotMatch(page.url(), /zone/);
      }
      if (context.viewport) await fits(page, 'the filtered list');

      await page.getByRole('link', { name: 'Discard all' }).click();
      await page.getByRole('button', { name: `Discard ${listed.length} dead letter` }).waitFor();
    };

    await visit(address, use, { timezoneId: 'Europe/Berlin', reducedMotion: 'reduce', ...context });
  });
}

test('an auto-refresh keeps the dead letters and their filter', options, async t => {
  const { address, addDeadLetter } = await siteWithDeadLetters(t);

  await visit(address, async (page, open) => {
    await page.clock.install();
    await open(`${list}&since=2026-03-05T13:00Z`);
    await addDeadLetter('1530');
    await page.clock.runFor(5000);

    const refresh = page.getByRole('link', { name: 'Page changed · Refresh' });
    await refresh.waitFor();
    assert.deepEqual(await listedIn(page), ['at-1430', 'at-1330']);
    await refresh.click();
    await page.locator('a[href*="id=at-1530"]').first().waitFor();
    assert.deepEqual(await listedIn(page), ['at-1530', 'at-1430', 'at-1330']);
    assert.equal(await page.locator('a[href*="opened="]').count(), 0);
  });
});

test('a selection survives an auto-refresh that replaces its table', options, async t => {
  const { address, jobs } = await openEmptySite(t);
  await jobs.submit(['first', 'second'].map(id => note.create({}, { id })));

  await visit(address, async (page, open) => {
    await page.route(/page=jobs/, async route => {
      const response = await route.fetch();
      const body = (await response.text()).replace('class="selection"', '$& data-live="table" data-view="all"');
      await route.fulfill({ response, body });
    });
    await page.clock.install();
    await open('page=jobs');
    assert.match(page.url(), /view=all/);
    const all = page.getByLabel('Select all on this page');
    await page.getByLabel('Select first').check();
    await page.getByLabel('Select first').blur();
    await page.locator('.selection table').evaluate(table => table.classList.add('before'));
    await page.clock.runFor(5000);

    await page.locator('table.before').waitFor({ state: 'detached' });
    assert.ok(await page.getByLabel('Select first').isChecked());
    assert.equal(await page.locator('[data-count]').textContent(), '1 selected:');
    assert.ok(!(await all.isChecked()));
    await all.check();
    assert.equal(await page.locator('[data-count]').textContent(), '2 selected:');
  });
});

/** Each dead letter is named after its time in UTC, on 5 March 2026. */
async function siteWithDeadLetters(t) {
  const { address, orm } = await openEmptySite(t);
  const jobs = new Jobs({ orm, logger: { info() {}, warn() {}, error() {} } });
  const addDeadLetter = async clock => {
    const message = { id: `at-${clock}`, name: 'order.paid', version: '1', content: '{}' };
    await jobs.unitOfWork.consume(message, 'billing', () => Promise.reject(new PermanentError('no tariff'))).catch(() => {}); // prettier-ignore
    const at = Date.parse(`2026-03-05T${clock.slice(0, 2)}:${clock.slice(2)}Z`) * 1000;
    await orm.em.fork().execute('update durable_inbox_message set finished_at = ? where message_id = ?', [at, message.id]); // prettier-ignore
  };
  for (const clock of ['1230', '1330', '1430']) await addDeadLetter(clock);

  return { address, addDeadLetter };
}

async function applyFilter(page, since) {
  await page.locator('summary', { hasText: 'Filter' }).click();
  if (since !== null) await page.getByLabel('Failed since').fill(since);
  await Promise.all([page.waitForEvent('load'), page.getByRole('button', { name: 'Apply' }).click()]);
}

async function listedIn(page) {
  return [...new Set((await page.locator('main').innerHTML()).match(/at-\d{4}/g))];
}
