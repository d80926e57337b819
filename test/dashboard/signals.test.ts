import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { signalHint } from '../../src/dashboard/components/job/signal-hint.ts';
import { defineWorkflow } from '../../src/index.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { fieldsIn } from './support/listed.ts';
import { fulfil, owner, runOwner } from './support/stepped-jobs.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on, { definitions: [fulfil] });

  test('lists name the awaited signal without its suffix, and its form describes the value', async () => {
    await runOwner(
      on.jobs,
      async job => void (await job.waitForSignal(`approved:${job.payload.apiKey}`, { timeout: '1d' })),
    );

    for (const view of ['all', 'signals']) {
      expect(textOf((await visitor.get({ page: 'jobs', view })).text)).toContain(
        'Waiting for signal approved Times out in',
      );
    }
    const { text } = await visitor.get({ page: 'job', ...owner }, { ...everything, maySignal: true });
    expect(text).toContain('JSON of the form true or false');
  });

  test('a value with a placeholder is not sent', async () => {
    await runOwner(on.jobs, async job => void (await job.waitForSignal('approved', { timeout: '1d' })));
    const [page, sender] = [{ page: 'job', ...owner }, { ...everything, maySignal: true }]; // prettier-ignore
    const { step, since } = fieldsIn(await visitor.get(page, sender));
    const form = { action: 'signal', step: step!, since: since!, value: '"‹hidden /pwd›"' };

    expect(textOf((await visitor.post(page, form, sender)).text)).toContain('Enter the real value');
  });

  test('a sleep is not called a signal', async () => {
    await runOwner(on.jobs, job => job.sleep('cool-off', '1h'));

    expect(textOf((await visitor.get({ page: 'jobs' })).text)).toContain('Due in 1 h');
  });
});

test.each([
  ['{"by": string, "note": string (optional)}', z.object({ by: z.string(), note: z.string().optional() })],
  ['["yes" or "no", …] or null', z.array(z.enum(['yes', 'no'])).nullable()],
  ['JSON. Leave it empty for null', z.coerce.date()],
  ['JSON. Leave it empty for null', true as const],
])('the hint of a signal says %s', (hint, approved) => {
  const definition = defineWorkflow<object>()({ name: 'order.refund', signals: { approved } });

  expect(signalHint(definition, 'approved')).toContain(hint);
});
