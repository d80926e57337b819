import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob } from '../../src/index.ts';
import { aClaim, aSubmission, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const charge = defineJob({
  name: 'card.charge',
  from: { 'card.debit': { '1': (old: { sum: number }) => ({ amount: old.sum, card: '' }) } },
  schema: z.object({ amount: z.coerce.number().positive(), card: z.string() }),
});
const payload = '{"amount":9007199254740993,"card":"4111"}';

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on, { definitions: [charge] });
  const at = { page: 'job', scope: '', id: 'order-1' };
  const read = async () => textOf((await visitor.get(at)).text);
  const stateOf = async (id = 'order-1') => (await on.jobs.get(id))!.state;
  /** Submits a form and returns the resulting notice. */
  const send = async (form: Readonly<Record<string, string>>) => {
    const { headers, text } = await visitor.post(at, form);
    const to = headers.get('location');
    return to === null ? textOf(text) : textOf((await visitor.get(Object.fromEntries(new URLSearchParams(to)))).text);
  };

  test('a job cancelled with its parent links to it, and offers no action that would be rejected', async () => {
    const parent = aSubmission();
    await on.jobs.submit([parent, aSubmission({ id: 'order-1', after: [parent] })]);
    await failJob(on, parent);

    expect(await read()).toContain('View parent job');
    expect(await read()).not.toMatch(/Retry\b(?!:)|Edit…/);
  });

  test('the edit form of a scheduled job says that it keeps its time', async () => {
    await on.jobs.submit(aSubmission({ id: 'order-1', notBefore: new Date('2030-01-04T00:00:00Z') }));

    expect(textOf((await visitor.get({ ...at, page: 'edit' })).text)).toContain('The job remains due in 3 d .');
  });

  test('an unmodified form changes neither payload nor queue', async () => {
    const stored = '{\r\n"amount": 1,\r\n"card": "4111"}';
    await failJob(on, charge.createFromJson(stored, { id: 'order-1', queue: ' q ' }));

    await send({ action: 'repair', payload: stored.replace('4111', '‹hidden /card›'), queue: ' q ' });

    expect(await on.jobs.get('order-1')).toMatchObject({ state: 'queued', isRepaired: false, queue: ' q ' });
  });

  test('an altered secret placeholder is not stored as the value', async () => {
    await failJob(on, charge.createFromJson(payload, { id: 'order-1' }));

    expect(await send({ action: 'repair', payload: '{"amount":1,"card":"‹hidden /card/number›"}' })).toContain(
      'doesn’t match a stored value',
    );
    expect(await stateOf()).toBe('failed');
  });

  describe('the page of a job says why it doesn’t run:', () => {
    test('it is due later, and can be started now', async () => {
      await on.jobs.submit(aSubmission({ id: 'order-1', notBefore: new Date('2030-01-01T04:00:00Z') }));

      expect(await read()).toContain('The job is due in 4 h .');
      expect(await send({ action: 'run-now' })).toContain('The job is due now and will start in queue order.');
      expect(await read()).not.toContain('Run now');
    });

    test('its queue is paused', async () => {
      await on.jobs.submit(aSubmission({ id: 'order-1', queue: 'billing' }));
      await on.jobs.queues.pause('billing', { actor: 'ben' });

      expect(await read()).toContain('Queue billing is paused. Its settings were last changed by ben now .');
      expect((await visitor.get(at, { ...everything, scopes: [''] })).text).not.toContain('>ben<');
      await on.jobs.queues.resume('billing');
    });

    test('it waits for another job', async () => {
      const parent = aSubmission({ id: 'parent' });
      await on.jobs.submit([parent, aSubmission({ id: 'order-1', after: [parent] })]);

      expect(await read()).toMatch(
        /The job is waiting for parent \( queued \) and starts when all of them have succeeded/,
      );
    });

    test("it is running, with its executor's name for users who may see executors", async () => {
      await on.jobs.submit(aSubmission({ id: 'order-1' }));
      await on.store.claim(aClaim({ executorId: 'executor-1' }));

      expect(await read()).toContain('Executor billing on alpha');
      const scoped = await visitor.get(at, { ...everything, scopes: [''] });
      expect(textOf(scoped.text)).toContain('Executor executor-1');
    });

    test('it has failed, with the errors of all attempts', async () => {
      await failJob(on, aSubmission({ id: 'order-1' }), { error: 'Error: no <route>\n    at connect' });

      const text = await read();
      expect(text).toContain('All attempts were exhausted');
      expect(text).toContain('Last error Error: no <route> Stack trace and causes at connect');
    });
  });

  describe('a failed job', () => {
    test('is retried together with the jobs that were cancelled because of it', async () => {
      const parent = aSubmission({ id: 'order-1' });
      await on.jobs.submit([parent, aSubmission({ id: 'child', after: [parent] })]);
      await failJob(on, parent);
      await on.store.resolve({ limit: 10 });

      expect(await send({ action: 'retry' })).toContain('The job was requeued, with 1 dependent job.');
      expect([await stateOf(), await stateOf('child')]).toEqual(['queued', 'awaiting']);
      expect((await on.jobs.get('order-1'))!.changedBy).toBe('ann');
    });

    test("isn't retried while another job has its dedupe key, but can be cancelled", async () => {
      await failJob(on, aSubmission({ id: 'order-1', dedupe: { key: 'k' } }));
      await on.jobs.submit(aSubmission({ dedupe: { key: 'k' } }));

      expect(await send({ action: 'retry' })).toContain('Another job has its dedupe key');
      expect(await send({ action: 'cancel' })).toContain('cancelled, but its work may have been done');
    });

    test('is retried with its remaining attempts on request', async () => {
      await failJob(on, aSubmission({ id: 'order-1', maxAttempts: 3 }), { reason: 'permanent_error' });

      expect(await read()).toContain('Use only the 2 remaining attempts');
      await send({ action: 'retry', budget: 'rest' });
      expect((await on.jobs.get('order-1'))!.attemptLimit).toBe(3);
    });

    test('can be marked as succeeded', async () => {
      await failJob(on, aSubmission({ id: 'order-1' }));

      expect(await send({ action: 'mark-succeeded' })).toContain('The job was marked as succeeded.');
      expect(await stateOf()).toBe('succeeded');
    });

    test('is deleted only after confirmation', async () => {
      await failJob(on, aSubmission({ id: 'order-1' }));

      expect(await send({ action: 'purge' })).toContain('The job wasn’t deleted');
      expect(await send({ action: 'purge', confirmed: 'yes' })).toContain('The job was deleted');
      expect(await on.jobs.get('order-1')).toBeNull();
    });
  });

  test('an interrupted job asks whether its work was done, if the user may decide that', async () => {
    await failJob(on, aSubmission({ id: 'order-1' }), { outcome: 'interrupted', reason: 'lease_lapsed' });
    const question = /Was the work completed\? Yes, mark as succeeded No, retry/;

    expect(await read()).toMatch(question);
    expect(textOf((await visitor.get(at, { ...everything, may: 'read' })).text)).not.toContain(
      'Was the work completed?',
    );
  });

  test('unavailable actions are explained to users who have the permission', async () => {
    await on.jobs.submit(aSubmission({ id: 'order-1' }));
    await on.store.claim(aClaim());

    const text = textOf((await visitor.get(at, { ...everything, may: ['repair', 'cancel', 'purge'] })).text);

    expect(text).toContain('Unavailable actions Edit: the job is running. Delete: cancel the job first.');
    expect((await visitor.get(at, { ...everything, may: 'read' })).text).not.toContain('Unavailable actions');
  });

  test('a running job is asked to stop', async () => {
    await on.jobs.submit(aSubmission({ id: 'order-1' }));
    await on.store.claim(aClaim());

    expect(await send({ action: 'cancel', reason: 'wrong order' })).toContain('Cancellation requested.');
    expect((await on.jobs.get('order-1'))!.cancelReason).toBe('wrong order');
  });

  test('every operator action on a job is shown', async () => {
    await on.jobs.submit(aSubmission({ id: 'order-1' }));
    await send({ action: 'cancel', reason: 'password=hunter2' });
    on.clock.advance(1000);
    await send({ action: 'retry' });

    expect(await read()).toMatch(
      /Audit log ann retried it 2030-01-01 00:00:01 UTC ann cancelled it 2030-01-01 00:00:00 UTC · password=‹hidden›/,
    );
  });

  describe('a payload', () => {
    const failed = () => failJob(on, charge.createFromJson(payload, { id: 'order-1' }), { error: 'card 4111 refused' });
    const formOf = async () => {
      const { text } = await visitor.get({ ...at, page: 'edit' });
      const [, written = ''] = /<textarea[^>]*>\n(.*?)<\/textarea/s.exec(text) ?? [];
      return written.replace(/&#(\d+);/g, (_, code: string) => String.fromCharCode(Number(code)));
    };

    test('is shown without its secrets, which aren’t in errors either', async () => {
      await failed();

      const { text } = await visitor.get(at);
      expect(text).not.toContain('4111');
      expect(textOf(text)).toContain('{ "amount": 9007199254740993, "card": "‹hidden /card›" }');
    });

    test("that is submitted unmodified isn't changed, whatever a browser does to its line endings", async () => {
      await failed();
      const edited = (await formOf()).replaceAll('\n', '\r\n');

      expect(await send({ action: 'repair', payload: edited, queue: 'billing', priority: '5' })).toContain(
        'Changes saved. The job was requeued.',
      );
      expect(await on.jobs.get('order-1', { payload: true })).toMatchObject({
        payload,
        repairedPayload: null,
        queue: 'billing',
        priority: 5,
        state: 'queued',
      });
    });

    test('can be edited without revealing or losing its secrets', async () => {
      await failed();
      await send({ action: 'repair', payload: (await formOf()).replace('9007199254740993', '12.50') });

      const job = await on.jobs.get('order-1', { payload: true });
      expect([job!.payload, job!.repairedPayload]).toEqual([payload, '{"amount":12.50,"card":"4111"}']);
    });

    test.each([
      ['{"amount":-5,"card":"‹hidden /card›"}', 'amount'],
      ['{"amount":5', 'Invalid JSON'],
      ['{"amount":5,"card":"x","note":"‹hidden /card›"}', 'can’t be moved'],
    ])('%s is rejected, and stays in the form', async (edited, said) => {
      await failed();
      const { status, text } = await visitor.post(at, { action: 'repair', payload: edited });

      expect(status).toBe(422);
      expect(textOf(text)).toContain(said);
      expect(textOf(text)).toContain(edited);
      expect(await stateOf()).toBe('failed');
    });

    test('of a converted job is edited in its stored shape', async () => {
      await on.jobs.submit(defineJob()({ name: 'card.debit' }).create({ sum: 1 }, { id: 'order-1' }));
      await send({ action: 'repair', payload: '{"sum":5}' });

      const job = await on.jobs.get('order-1', { payload: true });
      expect(job).toMatchObject({ name: 'card.debit', repairedPayload: '{"sum":5}' });
    });

    test('of a waiting job is edited in one step', async () => {
      await on.jobs.submit(charge.createFromJson(payload, { id: 'order-1' }));
      await send({ action: 'repair', payload: '{"amount":5,"card":"‹hidden /card›"}' });

      const job = await on.jobs.get('order-1', { payload: true });
      expect([job!.state, job!.repairedPayload]).toEqual(['queued', '{"amount":5,"card":"4111"}']);
    });

    test('of a waiting job is edited, and it and its child keep their unique keys', async () => {
      const job = charge.createFromJson(payload, { id: 'order-1', dedupe: { key: 'charge' } });
      await on.jobs.submit([job, aSubmission({ after: [job], uniqueKey: 'receipt' })]);

      expect(await send({ action: 'repair', priority: '5' })).toContain('ann edited it');

      await on.jobs.submit([
        charge.createFromJson(payload, { dedupe: { key: 'charge' } }),
        aSubmission({ uniqueKey: 'receipt' }),
      ]);
      expect((await on.jobs.admin.counts()).total).toBe(2);
    });

    test("that is saved after the job was cancelled doesn't requeue it", async () => {
      await on.jobs.submit(charge.createFromJson(payload, { id: 'order-1' }));
      const [, revision] = /name="revision" value="(\d+)"/.exec((await visitor.get({ ...at, page: 'edit' })).text)!;
      await on.jobs.cancel('order-1');

      expect(await send({ action: 'repair', priority: '5', revision: revision! })).toContain('is now cancelled');
      expect(await stateOf()).toBe('cancelled');
    });

    test('of a job scheduled for tomorrow is edited, and the job keeps waiting', async () => {
      const notBefore = new Date('2030-01-02T00:00:00Z');
      await on.jobs.submit(charge.createFromJson(payload, { id: 'order-1', notBefore }));

      expect(await send({ action: 'repair', payload: '{"amount":5,"card":"x"}' })).toContain(
        'Changes saved. They apply when the job runs.',
      );

      expect(await on.jobs.get('order-1')).toMatchObject({ state: 'queued', nextRunAt: notBefore });
    });

    test.each([
      ['payload', '{"amount":-5,"card":"x"}', 'The payload must match the schema of its definition (amount: '],
      ['priority', '1.5', 'The priority must be'],
      ['queue', 'q'.repeat(256), 'The queue must'],
    ])('an invalid %s is reported at its field', async (name, value, said) => {
      await failed();

      const { text } = await visitor.post(at, { action: 'repair', [name]: value });

      const [wrong, ...others] = text.match(/<label class="field wrong">.*?<\/label>/gs)!;
      expect(wrong).toMatch(new RegExp(`name="${name}"[^>]*aria-invalid`));
      expect(textOf(wrong)).toContain(said);
      expect(others).toEqual([]);
    });

    test.each(['', ' '])('a blank priority (%p) keeps the stored one', async priority => {
      await on.jobs.submit(charge.createFromJson(payload, { id: 'order-1', priority: 7 }));

      await visitor.post(at, { action: 'repair', queue: 'other', priority });

      expect(await on.jobs.get('order-1')).toMatchObject({ queue: 'other', priority: 7 });
    });

    test.each<Record<string, string>>([{ priority: '1.5' }, { priority: 'high' }, { queue: 'q'.repeat(256) }])(
      'a waiting job is unchanged by %j',
      async wrong => {
        await on.jobs.submit(charge.createFromJson(payload, { id: 'order-1' }));

        expect((await visitor.post(at, { action: 'repair', ...wrong })).status).toBe(422);
        expect(await stateOf()).toBe('queued');
      },
    );

    test('can’t be edited without its definition, which the page says', async () => {
      await failJob(on, aSubmission({ id: 'order-1' }));

      expect(textOf((await visitor.get({ ...at, page: 'edit' })).text)).toContain('add the definition of mail.send');
      expect(await send({ action: 'repair', payload: '{"a":1}' })).toContain('The payload can’t be validated');
    });
  });

  test('only relative and HTTP links are shown', async () => {
    await on.jobs.submit(aSubmission({ id: 'order-1' }));
    const hrefs = [
      '/orders/1',
      'https://trace.example/1',
      'javascript:alert(1)',
      ' JaVaScript:alert(1)',
      'data:text/html,x',
    ];
    const links = () => hrefs.map(href => ({ label: `to ${href}`, href }));

    const text = textOf((await new Visitor(on, { links }).get(at, everything)).text);
    expect(text).toContain('to /orders/1 ↗ to https://trace.example/1 ↗');
    expect(text).not.toMatch(/script:|data:/i);
  });
});
