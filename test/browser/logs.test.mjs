import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BoundedLog } from '../../src/core/job/log.ts';
import { note, openEmptySite, start } from './empty-site.ts';
import { options, visit } from './visit.mjs';

test("a running job's log gets new lines, and doesn't jump back to its end", options, async t => {
  const { address, jobs } = await openEmptySite(t);
  const attempt = await start(jobs, note.create({}, { id: 'import' }));
  const log = new BoundedLog();
  const store = () => jobs.store.progress([{ ...attempt, value: 0, message: null, log: log.text }]);
  for (let row = 1; row <= 100; row++) log.add(attempt.startedAt + row * 123_000, `imported row ${row}`);
  await store();

  await visit(address, async (page, open) => {
    await open('page=job&scope=&id=import');
    await page.locator('.log').evaluate(box => box.scrollTo({ top: -300 }));
    log.add(attempt.startedAt, 'the last row');
    await store();
    await page.getByText('the last row').waitFor();

    assert.ok((await page.locator('.log').evaluate(box => box.scrollTop)) <= -300);
  });
});
