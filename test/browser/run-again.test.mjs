import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../support/until.ts';
import { note, openEmptySite, start } from './empty-site.ts';
import { options, visit } from './visit.mjs';

for (const javaScriptEnabled of [true, false]) {
  test(
    `a double click on "Run again" makes one copy, ${javaScriptEnabled ? 'with' : 'without'} scripts`,
    options,
    async t => {
      const { address, jobs } = await openEmptySite(t);
      const attempt = await start(jobs, note.create({}, { id: 'receipt' }));
      await jobs.store.settle([{ ...attempt, progress: null, outcome: 'succeeded', resultRef: null }]);

      const use = async (page, open) => {
        await open('page=job&scope=&id=receipt');
        await page.locator('summary', { hasText: 'Run again' }).click();
        assert.ok(await page.getByText('The job’s effects repeat').isVisible());

        await clickTwice(page, page.getByRole('button', { name: 'Run again' }));

        await page.getByText('This copy of the job was enqueued.').waitFor();
        await page.getByRole('link', { name: 'receipt', exact: true }).click();
        await page.getByText('It was run again as').getByRole('link').click();
        await page.getByText('This job is a copy of').waitFor();
      };
      await visit(address, use, { javaScriptEnabled });

      assert.equal((await jobs.admin.list()).jobs.length, 2);
      assert.equal((await jobs.admin.audit()).entries.length, 1);
    },
  );
}

/** Withholds the first response, so that both clicks reach the server however fast it is. */
async function clickTwice(page, button) {
  const { x, y } = await button.boundingBox();
  let status;
  await page.route('**/*', async route => {
    if (route.request().method() !== 'POST' || status !== undefined) return route.continue();
    status = (await route.fetch({ maxRedirects: 0 })).status();
  });

  await page.mouse.click(x + 5, y + 5);
  await until(() => status !== undefined);
  assert.equal(status, 303);
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
}
