// A job with steps and a batch, in a real browser.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { awaitLabels, owner, runOwner } from '../dashboard/support/stepped-jobs.ts';
import { openEmptySite } from './empty-site.ts';
import { accessibilityProblems, fits } from './layout.mjs';
import { options, visit } from './visit.mjs';

test('a job that waits for a batch is cancelled with its members, and retried with a step redone', options, async t => {
  const { address, jobs } = await openEmptySite(t);
  const hostileName = `charge:<img/src=x/onerror=alert(1)>${'w'.repeat(80)}`;
  await runOwner(jobs, async job => {
    await job.step(hostileName, () => `<script>alert(2)</script>${'w'.repeat(200)}`);
    await awaitLabels(job);
  });

  await visit(address, async (page, open) => {
    const openOwner = () => open(`page=job&scope=${owner.scope}&id=${owner.id}`);
    await openOwner();
    await page.getByText('The job is waiting for batch').waitFor();
    await page.getByRole('link', { name: 'View value' }).click();
    await page.locator('#step-value').getByText('<script>alert(2)</script>').waitFor();

    await page.locator('summary', { hasText: 'Cancel…' }).click();
    await page.getByText('This also cancels its 3').waitFor();
    await page.getByRole('button', { name: 'Cancel job' }).click();
    await page.getByText('The job was cancelled and won’t start').waitFor();

    await openOwner();
    await page.getByText('0 of 3 succeeded, 3 cancelled').waitFor();
    await page.locator('summary', { hasText: 'Retry' }).click();
    for (const width of [360, 1280]) {
      await page.setViewportSize({ width, height: 740 });
      await fits(page, `the job at ${width} px`);
      assert.deepEqual(await accessibilityProblems(page), []);
    }
    await page.getByLabel(hostileName).check();
    await page.getByRole('button', { name: 'Retry' }).click();
    await page.getByText('The job was requeued').waitFor();
  });

  const steps = await jobs.scope(owner.scope).steps(owner.id);
  assert.deepEqual(steps.map(({ name }) => name).sort(), ['charge', 'labels', 'lines']);
});

test('an operator sends a signal from a phone', options, async t => {
  const { address, jobs } = await openEmptySite(t);
  await runOwner(jobs, async job => void (await job.waitForSignal('approved:jörg, 1', { timeout: '1d' })));

  await visit(address, async (page, open) => {
    await page.setViewportSize({ width: 360, height: 740 });
    await open(`page=job&scope=${owner.scope}&id=${owner.id}`);
    await page.locator('summary', { hasText: 'Send signal' }).click();
    await fits(page, 'the signal form');
    assert.deepEqual(await accessibilityProblems(page), []);
    await page.getByLabel('Value').fill('true');
    await page.getByRole('button', { name: 'Send signal' }).click();
    await page.getByText('The signal was sent').waitFor();
  });

  const [step] = await jobs.scope(owner.scope).steps(owner.id, { payload: true });
  assert.equal(step.valueText, 'true');
});
