import assert from 'node:assert/strict';
import path from 'node:path';
import { test } from 'node:test';
import { PermanentError, SnoozeError } from '../../src/index.ts';
import { NatsServer } from '../brokers/support/nats-server.ts';
import { until } from '../support/until.ts';
import { openIncident } from './incident.mjs';
import { accessibilityProblems, fits } from './layout.mjs';
import { options, visit } from './visit.mjs';

const skip = options.skip || (NatsServer.find() === null && !process.env.REQUIRE_SERVERS);
const markup = '<img src=x onerror=alert(1)>';

for (const [title, context] of [
  ['with scripts', {}],
  ['on a phone without scripts', { javaScriptEnabled: false, viewport: { width: 390, height: 800 } }],
]) {
  test(`${title}, an operator sizes an incident, replays two causes and erases the third`, { ...options, skip }, async t => {
    const { address, errors, handled, stored } = await openIncident(t);
    const hasScripts = context.javaScriptEnabled !== false;

    await visit(address, async (page, open) => {
      const look = name => check(page, `${name} ${title}`, hasScripts);
      const row = text => page.getByRole('row').filter({ hasText: text });
      /** With scripts, the page must get there by itself. */
      const eventually = async locator => {
        if (!hasScripts) await until(async () => (await page.reload(), locator.first().isVisible()));
        await locator.first().waitFor({ timeout: 30_000 });
      };

      await open('');
      await page.getByText('174 received messages failed permanently').waitFor();
      await look('overview');
      await open('page=messages');
      assert.match(await page.locator('.tabs [aria-current]').innerText(), /Dead letters\s+174/);
      assert.deepEqual(await page.locator('td.number').allInnerTexts(), ['112', '48', '14']);
      await look('groups');

      // The first fix misses two orders, and a third one waits for another service.
      const stillFailing = [new PermanentError(markup), new PermanentError(markup), new SnoozeError('2s')];
      errors.set('tariff', n => stillFailing[n]);
      await row('No tariff').getByRole('link', { name: 'Replay group' }).click();
      await page.getByLabel('To confirm').fill('112');
      await look('preview');
      await page.getByLabel('Replay out of order').check();
      await page.getByRole('button', { name: 'Replay 112 dead letters' }).click();
      await page.getByText('112 messages will be replayed').waitFor();
      await look('groups during the replay');
      await page.getByRole('navigation', { name: 'Inbox' }).getByRole('link', { name: 'Replays' }).click();
      await until(() => handled.length === 109);
      await eventually(page.getByText('2 failed again'));
      await eventually(row('order:4002'));
      assert.match(await row('events/billing').innerText(), /events\/billing/);
      await look('replays');

      errors.delete('tariff');
      await row('2 failed again').getByRole('link', { name: '<img src=x' }).click();
      await look('a group');
      if (hasScripts) await page.getByLabel('Select all on this page').check();
      else for (const box of await page.getByRole('checkbox').all()) await box.check();
      await look('selected rows');
      await page.getByRole('button', { name: 'Replay selected' }).click();
      await page.getByLabel('Replay out of order').check();
      await page.getByRole('button', { name: 'Replay 2 dead letters' }).click();
      await page.getByText('2 messages will be replayed').waitFor();

      errors.delete('carrier');
      await page.getByRole('navigation', { name: 'Inbox' }).getByRole('link', { name: 'Dead letters' }).click();
      await row('responded with 422').getByRole('link', { name: 'Replay group' }).click();
      await page.getByLabel('Replay out of order').check();
      await page.getByRole('button', { name: 'Replay 48 dead letters' }).click();
      await row('test account').getByRole('link', { name: 'Discard group' }).click();
      await page.getByLabel('To confirm').fill('14');
      await page.getByRole('button', { name: 'Discard 14 dead letters' }).click();
      await page.getByText('14 dead letters were discarded').waitFor();

      await until(async () => (await stored()) === 0);
      await eventually(page.getByRole('heading', { name: 'No dead letters' }));
      assert.match(await page.getByRole('navigation', { name: 'Inbox' }).innerText(), /letters\s+0\s+Replays\s+0\s+Failing\s+0/);
      await look('the end');
    }, { reducedMotion: 'reduce', ...context });

    assert.deepEqual([handled.length, handled.includes('test')], [160, false]);
  }); // prettier-ignore
}

test('auto-refresh keeps the chosen tab, and the checked rows', { ...options, skip }, async t => {
  const { address, jobs } = await openIncident(t);

  await visit(address, async (page, open) => {
    await open('page=messages');
    assert.match(page.url(), /view=groups/);
    await page.getByRole('link', { name: 'View as list' }).click();
    await check(page, 'list', true);
    await page.locator('td.pick input').nth(1).check();
    await page.getByRole('heading', { name: 'Messages' }).click();
    const [first, second] = (await jobs.inbox.list()).messages;
    await jobs.inbox.discard({ ids: [first.id] }, { limit: 1 });
    await page.getByRole('link', { name: 'Page changed' }).waitFor();

    await page.getByText('1 selected:').waitFor();
    await page.getByRole('button', { name: 'Discard selected' }).click();
    await page.getByRole('heading', { name: 'Discard 1 dead letter?' }).waitFor();
    await page.getByText(second.id).waitFor();
  });
});

/** With `PICTURES=<folder>`, it also saves each page. */
async function check(page, name, hasScripts) {
  await page.waitForLoadState();
  assert.equal(await page.locator('img').count(), 0, name);
  if (process.env.PICTURES) await page.screenshot({ path: path.join(process.env.PICTURES, `${name}.png`) });
  await fits(page, name);
  if (hasScripts) assert.deepEqual(await accessibilityProblems(page), [], name);
}
