import { describe, expect, test } from '@jest/globals';
import { aClaim, aSubmission, someSubmissions, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import { textOf, Visitor, type Answer } from './support/visitor.ts';

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on);
  /** The hidden fields of the form that a page shows. */
  const formOf = ({ text }: Answer): Record<string, string[]> => {
    const form = text.slice(text.indexOf('<form method="post"'));
    const fields = [...form.matchAll(/<input type="hidden" name="([^"]+)" value="([^"]*)"/g)];
    return Object.fromEntries(
      [...new Set(fields.map(([, name]) => name!))].map(name => [
        name,
        fields
          .filter(([, other]) => other === name)
          .map(([, , value]) => value!.replace(/&#(\d+);/g, (_, code: string) => String.fromCharCode(Number(code)))),
      ]),
    );
  };
  const statesOf = async () => (await on.jobs.admin.counts()).byState;

  test('a cancel reaches a failed job that is ticked, but not one that merely matches', async () => {
    for (const id of ['a', 'b']) await failJob(on, aSubmission({ id }));
    on.clock.advance(1000);
    const address = { page: 'bulk', view: 'all' };

    await visitor.post(address, { action: 'bulk-cancel', confirmed: 'yes', until: '2031-01-01' });
    await visitor.post(address, formOf(await visitor.post(address, { action: 'bulk-cancel', job: '["","a"]' })));

    expect(await statesOf()).toMatchObject({ cancelled: 1, failed: 1 });
  });

  describe('all matching jobs', () => {
    const address = { page: 'bulk', do: 'bulk-retry', view: 'failed' };

    test("are previewed first, and jobs that fail afterwards aren't included", async () => {
      for (const id of ['a', 'b']) await failJob(on, aSubmission({ id }));
      on.clock.advance(1000);
      const preview = await visitor.get(address);
      expect(textOf(preview.text)).toContain('Retry 2 jobs?');
      expect((await statesOf()).failed).toBe(2);

      await failJob(on, aSubmission({ id: 'later' }));
      const { headers } = await visitor.post(address, formOf(preview));

      expect(await visitor.resultOf({ headers })).toEqual({
        to: '?page=jobs&view=failed',
        notice: expect.stringContaining('2 jobs were requeued'),
      });
      expect([(await on.jobs.get('a'))!.state, (await on.jobs.get('later'))!.state]).toEqual(['queued', 'failed']);
    });

    test('are deleted only when their number was typed', async () => {
      for (const id of ['a', 'b']) await failJob(on, aSubmission({ id }));
      on.clock.advance(1000);
      const purge = { ...address, do: 'bulk-purge' };
      const form = formOf(await visitor.get(purge));

      const refused = await visitor.post(purge, { ...form, typed: '3' });
      expect([refused.status, textOf(refused.text).includes('Nothing was changed')]).toEqual([422, true]);
      expect((await statesOf()).failed).toBe(2);

      await visitor.post(purge, { ...form, typed: ' 2 ' });
      expect((await statesOf()).failed).toBe(0);
    });

    test.each<Record<string, string>>([
      { label: 'orderId:11' },
      { view: 'Failed' },
      { reason: 'x' },
      { within: '2h' },
      { within: 'constructor' },
      { before: '1.2.2030' },
      { from: '2030-13-45' },
    ])("are not changed if the filter %j can't be parsed", async filter => {
      await failJob(on, aSubmission());
      const purge = { ...address, do: 'bulk-purge', ...filter };

      const answers = [
        await visitor.get({ ...purge, page: 'jobs' }),
        await visitor.get(purge),
        await visitor.post(purge, { action: 'bulk-purge', confirmed: 'yes', until: '2031-01-01' }),
      ];

      expect(answers.map(({ status }) => status)).toEqual([400, 400, 400]);
      expect((await statesOf()).failed).toBe(1);
    });

    test('of a text search are those in the list, not those with the text in a secret', async () => {
      await failJob(on, aSubmission({ id: 'listed', payload: { orderId: '77' } }));
      await failJob(on, aSubmission({ id: 'other', payload: { card: '55007712' } }));
      on.clock.advance(1000);
      const withText = { ...address, text: '77' };

      const preview = await visitor.get(withText);
      await visitor.post(withText, formOf(preview));

      expect(textOf(preview.text)).toContain('Retry 1 job? Failed jobs in all scopes · Text 77');
      expect([(await on.jobs.get('listed'))!.state, (await on.jobs.get('other'))!.state]).toEqual(['queued', 'failed']);
    });

    test('of a text search continue past the first five hundred', async () => {
      await on.jobs.submit(Array.from({ length: 503 }, (_, n) => aSubmission({ id: `order-${n}` })));
      on.clock.advance(1000);
      const cancel = { page: 'bulk', do: 'bulk-cancel', view: 'waiting', text: 'order' };
      const { headers } = await visitor.post(cancel, { ...formOf(await visitor.get(cancel)), typed: '500' });
      await on.jobs.submit(aSubmission({ id: 'order-later' }));

      const next = Object.fromEntries(new URLSearchParams(headers.get('location')!));
      const last = await visitor.post(next, formOf(await visitor.get(next)));

      expect(await visitor.resultOf(last)).toEqual({
        to: '?page=jobs&view=waiting&text=order',
        notice: expect.stringContaining('3 jobs were cancelled'),
      });
      expect(await statesOf()).toMatchObject({ cancelled: 503, queued: 1 });
    });

    test('are not reported as a success if none can be retried', async () => {
      const parent = aSubmission();
      await on.jobs.submit([parent, aSubmission({ after: [parent] })]);
      await failJob(on, parent);
      on.clock.advance(1000);
      const cancelled = { ...address, view: 'cancelled' };

      const { headers } = await visitor.post(cancelled, formOf(await visitor.get(cancelled)));

      expect(await visitor.noticeOf({ headers })).toContain('No jobs were requeued');
    });

    test('are cancelled without those that have started since the preview, and aren’t offered again', async () => {
      await on.jobs.submit(['a', 'b'].map(id => aSubmission({ id })));
      await on.store.claim(aClaim({ limit: 1 }));
      on.clock.advance(1000);
      const cancel = { page: 'bulk', do: 'bulk-cancel', view: 'running' };
      const form = formOf(await visitor.get(cancel));
      await on.store.claim(aClaim());

      const { headers } = await visitor.post(cancel, form);

      expect(await visitor.noticeOf({ headers })).toContain('1 job was cancelled');
      expect(await on.jobs.get('b')).toMatchObject({ state: 'running', cancelRequestedAt: null });
      expect(textOf((await visitor.get(cancel)).text)).toContain('Cancel 1 job?');
    });

    test('need a new confirmation if they are too many to list and their number has grown', async () => {
      await failJob(on, aSubmission({ id: 'a' }));
      await on.jobs.submit(someSubmissions(501));
      on.clock.advance(1000);
      const cancel = { page: 'bulk', do: 'bulk-cancel', view: 'waiting' };
      const form = formOf(await visitor.get(cancel));
      await on.jobs.resurrect('a');

      const { text } = await visitor.post(cancel, { ...form, typed: '501' });

      expect(textOf(text)).toContain('Cancel 502 jobs? More jobs match now');
      expect((await statesOf()).queued).toBe(502);
    });

    test('can be the unscoped ones, although an empty field means all scopes', async () => {
      for (const scope of ['', 'acme']) await failJob(on, aSubmission({ scope }));
      on.clock.advance(1000);

      expect(textOf((await visitor.get({ ...address, scope: '' })).text)).toContain('Retry 2 jobs?');
      expect(textOf((await visitor.get({ ...address, scope: '', unscoped: 'yes' })).text)).toMatch(
        /Retry 1 job\?.* · Scope \(none\)/,
      );
    });

    test('continue past the first thousand', async () => {
      await on.jobs.submit(someSubmissions(1003));
      on.clock.advance(1000);
      const cancel = { page: 'bulk', do: 'bulk-cancel', view: 'waiting' };
      const { headers } = await visitor.post(cancel, { ...formOf(await visitor.get(cancel)), typed: '1003' });

      const next = await visitor.get(Object.fromEntries(new URLSearchParams(headers.get('location')!)));
      expect(textOf(next.text)).toContain('1,000 jobs were cancelled. 3 remaining: continue below.');
      expect(textOf(next.text)).toContain('Cancel 3 jobs?');
    });
  });

  describe.each(['ticked', 'found by a text'])('a job that was %s, and has changed since the preview,', how => {
    async function previewed(action: string, view: string): Promise<() => Promise<Answer>> {
      on.clock.advance(1000);
      const address = { page: 'bulk', do: action, view, queue: 'default', text: 'order' };
      const preview =
        how === 'ticked' ? await visitor.post(address, { action, job: '["","order-1"]' }) : await visitor.get(address);
      expect(textOf(preview.text)).toContain(' 1 job?');
      on.clock.advance(1000);

      return () => visitor.post(address, { ...formOf(preview), typed: '1' });
    }

    test("isn't deleted when it has finished again", async () => {
      const job = aSubmission({ id: 'order-1' });
      await failJob(on, job);
      const confirm = await previewed('bulk-purge', 'failed');
      await on.jobs.resurrect('order-1');
      await failJob(on, job);

      await confirm();

      expect(await on.jobs.get('order-1')).toMatchObject({ state: 'failed', attemptCount: 2 });
    });

    test('isn’t cancelled when it is in another queue', async () => {
      await on.jobs.submit(aSubmission({ id: 'order-1' }));
      const confirm = await previewed('bulk-cancel', 'waiting');
      await on.jobs.repair('order-1', { queue: 'other' });

      await confirm();

      expect(await on.jobs.get('order-1')).toMatchObject({ state: 'queued' });
    });

    test('isn’t cancelled when it has started', async () => {
      await on.jobs.submit(aSubmission({ id: 'order-1' }));
      const confirm = await previewed('bulk-cancel', 'waiting');
      await on.store.claim(aClaim());

      await confirm();

      expect(await on.jobs.get('order-1')).toMatchObject({ state: 'running', cancelRequestedAt: null });
    });
  });

  describe('selected jobs', () => {
    test('are confirmed, and then changed in their own scopes only', async () => {
      for (const scope of ['acme', 'globex']) await failJob(on, aSubmission({ id: 'a', scope }));
      await failJob(on, aSubmission({ id: 'b', scope: 'acme' }), { outcome: 'interrupted', reason: 'shutdown' });
      const ticked = { action: 'bulk-retry', job: ['["acme","a"]', '["acme","b"]'] };

      const preview = await visitor.post({ page: 'jobs' }, ticked);
      expect(textOf(preview.text)).toContain('Retry 2 jobs?');
      expect(textOf(preview.text)).toContain('1 job was interrupted: the work may already have been completed.');
      await visitor.post({ page: 'jobs' }, formOf(preview));

      const states = [...(await on.jobs.admin.find('a')), ...(await on.jobs.admin.find('b'))];
      expect(states.map(({ scope, id, state }) => `${scope} ${id} ${state}`).sort()).toEqual([
        'acme a queued',
        'acme b queued',
        'globex a failed',
      ]);
    });

    test('are reported if their state no longer allows the action', async () => {
      await on.jobs.submit(aSubmission({ id: 'a' }));
      await on.store.claim(aClaim());

      const { text } = await visitor.post({}, { action: 'bulk-purge', job: '["","a"]' });
      expect(textOf(text)).toContain('This action doesn’t apply to any of these jobs in their current state.');
    });

    test.each<Record<string, string>>([{}, { job: 'a' }, { job: '[1,2]' }, { until: 'tomorrow' }])(
      '%j is rejected',
      async form => {
        expect((await visitor.post({}, { action: 'bulk-retry', ...form })).status).toBe(400);
      },
    );
  });
});
