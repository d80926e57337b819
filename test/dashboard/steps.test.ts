import { describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { jobEntities, Jobs, PermanentError } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { closeOrm, dbNameOf, forEachDriver, openOrm, postgresUrl } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import {
  awaitLabels,
  failAfterSteps,
  fulfil,
  owner,
  printLabel,
  runOwner,
  type Fulfilment,
} from './support/stepped-jobs.ts';
import { everything, textOf, Visitor, type Answer } from './support/visitor.ts';

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on);
  const page = { page: 'job', ...owner };
  const acme = () => on.jobs.scope('acme');
  const shown = async (query = {}) => textOf((await visitor.get({ ...page, ...query })).text);
  const queryOf = (href: string) =>
    Object.fromEntries(new URLSearchParams(href.replaceAll('&#38;', '&').split('#')[0]));
  const linkOf = ({ text }: Answer, label: string) =>
    queryOf(new RegExp(`href="([^"]*)"\\s*>${label}`).exec(text)![1]!);

  describe('the page of a job', () => {
    test('lists its steps in order, and the progress of the batch that it waits for', async () => {
      await runOwner(on.jobs, awaitLabels);
      await acme().cancel('label-2');

      const text = await shown();

      expect(text).toMatch(
        /waiting for batch labels : 0 of 3 succeeded, 1 cancelled, 2 pending\. The wait times out in /,
      );
      expect(text).toMatch(/charge step done .* UTC .*\{"total":1250\} .*lines iteration done .* 3 pages/);
      expect(text).toMatch(/charge step .* labels batch waiting deadline in /);
      expect(text).not.toContain('Run now');
    });

    test('says that a workflow waits for code that knows it, as `show` does', async () => {
      await runOwner(on.jobs, job => job.sleep('cool-off', '1h'));
      await acme().runNow(owner.id);
      await runOwner(on.jobs, async job => {
        job.progress(50);
        await job.step('cool-off', () => {});
      });

      for (const output of [await shown(), (await new Operator(on).types('show', owner.id)).out]) {
        expect(output).toMatch(/Deploy a release that knows this workflow.*is a sleep in this job/s);
      }
    });

    test('shows no deadline for the wait of a cancelled job', async () => {
      await runOwner(on.jobs, awaitLabels);
      await acme().cancelWorkflow(owner.id);

      const text = await shown();

      expect(text).toContain('labels batch waiting');
      expect(text).not.toContain('deadline');
    });

    test('tells a sleep, an awaited signal, an unread one and a timeout apart', async () => {
      const run = () =>
        runOwner(on.jobs, async job => {
          await job.sleep('cool-off', '1h');
          await job.waitForSignal('approved', { timeout: '1h' });
          throw new PermanentError('not approved');
        });

      await run();
      expect(await shown()).toContain('The job is sleeping in step cool-off . The sleep ends in ');

      on.clock.advance(3_601_000);
      await run();
      await acme().signal(fulfil, owner.id, 'declined', { by: 'ben' });
      expect(await shown()).toMatch(/waiting for signal approved .*cool-off sleep done.*declined signal unread.*"ben"/);

      on.clock.advance(3_601_000);
      await run();
      expect(await shown()).toContain('approved signal timed out');
    });

    test('masks step values like a result, and the secrets of the payload in step names', async () => {
      await runOwner(on.jobs, async job => {
        const { apiKey } = job.payload;
        await job.step(`charge:${apiKey}`, () => ({ token: 'tok-abcd', with: apiKey, total: 1250 }));
        await job.step('fetch-token', () => 'tok-efgh');
        await job.step('lines', () => ({ token: 'tok-ijkl', text: 'x'.repeat(5000) }));
        await job.sleep(`cool-off:${apiKey}`, '1h');
      });
      const markupWith = async (redact: 'all' | 'none' | ((path: string) => boolean)) => {
        return (await new Visitor(on, { redact }).get({ ...page, step: '3' })).text;
      };
      const operator = new Operator(on);
      const outputs = [
        (await visitor.get({ ...page, step: '3' })).text,
        (await operator.types('show', owner.id)).out,
        (await operator.types('show', owner.id, '--json')).out,
      ];
      await acme().cancel(owner.id);
      // Now with the form that redoes steps.
      outputs.push((await visitor.get(page)).text);

      for (const output of outputs) {
        expect(output).toMatch(/charge:‹hidden›.*‹hidden \/token›.*1250.*‹hidden value›/s);
        expect(output).not.toMatch(/tok-[a-l]{4}|sk-12345678/);
      }
      expect(await markupWith('all')).not.toMatch(/tok-[a-l]{4}|sk-12345678|:1250|xxxx/);
      expect(await markupWith('none')).toMatch(/tok-abcd.*tok-efgh.*tok-ijkl/s);
      expect(await markupWith(path => path === '/total')).toContain('‹hidden /total›');
      expect((await visitor.get(page, { ...everything, scopes: ['globex'] })).status).toBe(404);
    });

    test('keeps markup in names and values as text', async () => {
      await runOwner(on.jobs, async job => {
        await job.step('charge:"><img/src=x>', () => '<script>alert(1)</script>\u202e');
        await job.sleep('cool-off:<img/src=y>', '1h');
      });
      const waiting = await visitor.get({ ...page, step: '1' });
      await acme().cancel(owner.id);

      for (const { text } of [waiting, await visitor.get(page)]) {
        expect(text).not.toMatch(/<img|<script>alert|\u202e/);
        expect(textOf(text)).toMatch(/charge:"><img\/src=x>.*<script>alert\(1\)<\/script> U\+202E/);
      }
    });

    test('shows 100 steps at a time, and a large value only on request', async () => {
      await runOwner(on.jobs, async job => {
        for (let index = 1; index < 150; index++) {
          await job.step(`charge:${index}`, () => 'v'.repeat(1900));
        }
        await job.step('lines', () => 'w'.repeat(900_000));
      });

      const newest = await visitor.get(page);
      const earlier = await visitor.get(linkOf(newest, 'Earlier steps'));
      const value = await visitor.get(linkOf(newest, 'View large value'));

      expect(textOf(newest.text)).toMatch(/Result charge:51 step .* lines step .* Steps 51 to 150 of 150/);
      expect(newest.text.length).toBeLessThan(200_000);
      expect(textOf(earlier.text)).toMatch(/Result charge:1 step .* Steps 1 to 50 of 150/);
      expect(await shown(linkOf(earlier, 'Later steps'))).toContain('Steps 51 to 150 of 150');
      expect(textOf(value.text)).toContain('Value of lines Only the first 200,000 characters are shown');
      expect(value.text.length).toBeLessThan(400_000);
      expect(await shown({ steps: '-1', step: 'length' })).toContain('Steps 51 to 150 of 150');
    });

    test('has no steps section for other jobs, also without the steps table', async () => {
      await failJob(on, aSubmission(owner));
      const before = await shown();
      const em = on.orm.em.fork();

      await em.execute('alter table durable_job_step rename to steps_elsewhere');
      try {
        expect(await shown()).toBe(before);
        expect(await new Operator(on).types('show', owner.id)).toMatchObject({ code: 0, err: '' });
      } finally {
        await em.execute('alter table steps_elsewhere rename to durable_job_step');
      }
      expect(before).toMatch(/^(?!.*Steps).*Attempts/);
    });

    if (driver === 'postgresql') {
      test('is found and opens for a database role that may not read steps or messages', async () => {
        await failJob(on, aSubmission(owner));
        const role = `reader_${randomUUID().slice(0, 8)}`;
        const run = (sql: string) => on.orm.em.fork().execute(sql);
        await run(`create role ${role} login password 'secret'`);
        await run(
          `grant select on all tables in schema public to ${role}; revoke all on durable_job_step, durable_inbox_message, durable_outbox_message from ${role}`,
        );
        const url = Object.assign(new URL(postgresUrl()), { username: role, password: 'secret' });
        const orm = await openOrm(driver, jobEntities, { dbName: dbNameOf(on.orm), clientUrl: url.href } as never);

        try {
          const jobs = new Jobs({ orm, clock: on.clock }) as unknown as Jobs;
          expect(textOf((await new Visitor(on, { jobs }).get(page)).text)).toBe(await shown());
          expect((await new Visitor(on, { jobs }).get({ page: 'jobs', text: owner.id })).status).toBe(200);
        } finally {
          await closeOrm(orm);
          await run(`drop owned by ${role}; drop role ${role}`);
        }
      });
    }

    test('refreshes rarely if that counts many batches', async () => {
      await runOwner(on.jobs, awaitLabels, 'globex');
      await runOwner(on.jobs, async job => {
        const names = Array.from({ length: 51 }, (_, index) => `labels:${index}` as const);
        await job.transactionalStep('labels:stage', async em => {
          for (const name of names) await job.stageBatch(em, name, []);
        });
        for (const name of names) await job.waitForBatch(name, { timeout: '1d' });
      });

      expect((await visitor.get({ ...page, scope: 'globex' })).text).toContain('data-refresh="5"');
      expect((await visitor.get(page)).text).toContain('data-refresh="30"');
    });
  });

  describe('the members of a batch', () => {
    async function stageMembersBesideOtherJobs(): Promise<void> {
      await runOwner(on.jobs, awaitLabels);
      await runOwner(on.jobs, awaitLabels, 'globex');
      await on.jobs.submit(printLabel.create({}, { scope: 'acme', id: 'label-9' }));
      on.clock.advance(1000);
    }

    test("are linked from their owner's page", async () => {
      await stageMembersBesideOtherJobs();

      const list = await visitor.get(linkOf(await visitor.get(page), 'View batch members'));

      expect(
        textOf(list.text)
          .match(/label-\d/g)!
          .sort(),
      ).toEqual(['label-1', 'label-2', 'label-3']);
      expect(textOf(list.text)).toContain('Batch of order-1');
      expect(list.text).toContain('name="batch" value="order-1"');
    });

    test('are cancelled with their owner', async () => {
      await stageMembersBesideOtherJobs();
      const cancelled = async () =>
        (await on.jobs.admin.list({ states: ['cancelled'] })).jobs.map(({ scope, id }) => `${scope} ${id}`).sort();
      expect(await shown()).toContain('This also cancels its 3 pending batch members');

      await visitor.post(page, { action: 'cancel' });

      expect(await cancelled()).toEqual(['acme label-1', 'acme label-2', 'acme label-3', 'acme order-1']);
    });
  });

  describe('the timeline', () => {
    test('shows the failed step with its masked error, and offers only stored steps for redo', async () => {
      await runOwner(on.jobs, async job => {
        await job.step('lines', () => on.clock.advance(120_500));
        await job.step('charge', () => Promise.reject(new PermanentError(`refused ${job.payload.apiKey}`)));
      });

      const { text } = await visitor.get(page);

      expect(textOf(text)).toMatch(
        /The step charge failed.*lines step done .* 2 min · 1 attempt.*charge step failed .*refused ‹hidden›/,
      );
      expect(text.match(/name="redo"/g)).toHaveLength(1);
      expect(text).not.toContain('sk-12345678');
    });

    test("says that the job waits for a step's own retry, which uses none of the job's attempts", async () => {
      await runOwner(on.jobs, async job => {
        const { apiKey } = job.payload;
        await job.step(`charge:${apiKey}`, () => Promise.reject(new Error(apiKey)), {
          maxAttempts: 2,
          retry: { base: '10m' },
        });
      });

      expect(await shown()).toMatch(
        /has failed\. Its next attempt is due in .*step retrying.*Attempts 0 of \d+ \(1 run in total\)/,
      );
      expect(await shown()).not.toContain('sk-12345678');
      for (const args of [[], ['--json']]) {
        const { out } = await new Operator(on).types('show', owner.id, ...args);
        expect(out).toContain('has failed, and is retried at');
        expect(out).not.toContain('sk-12345678');
      }
    });

    test('warns that redoing a failed step does not undo its compensation', async () => {
      await runOwner(on.jobs, async job => {
        await job
          .step('lines', () => Promise.reject(new Error('sold out')), { maxAttempts: 1 })
          .catch(() => job.step('charge:refund', () => 1));
        throw new PermanentError('refunded');
      });

      for (const output of [await shown(), (await new Operator(on).types('show', owner.id)).out]) {
        expect(output).toMatch(/compensated .* enqueue a new job/);
      }
    });

    test.each<[string, Fulfilment, RegExp]>([
      [
        'and the step that failed after it',
        async job => {
          await job.waitForBatch('labels', { timeout: '1d' });
          await job.step('charge', () => Promise.reject(new PermanentError('declined')));
        },
        /The step charge failed.*Members of the batch labels have failed/,
      ],
      [
        'although a step and another batch began after it',
        async job => {
          await job.transactionalStep('charge', em => job.stageBatch(em, 'labels:none', []));
          await job.waitForBatch('labels', { timeout: '1d' });
          await job.waitForBatch('labels:none', { timeout: '1d' });
          throw new PermanentError('no labels');
        },
        /Members of the batch labels have failed/,
      ],
    ])('names a batch with failed members %s', async (_, rest, advice) => {
      const handle: Fulfilment = async job => {
        const members = [printLabel.create({}, { scope: job.scope })];
        await job.transactionalStep('lines', em => job.stageBatch(em, 'labels', members));
        await rest(job);
      };
      const handlers = [on.jobs.handler(printLabel, () => Promise.reject(new PermanentError('jammed')))];

      await runOwner(on.jobs, handle);
      on.clock.advance(1000);
      await on.jobs.executor({ lease: false, handlers }).runUntilIdle();
      await runOwner(on.jobs, handle);

      expect(await shown()).toMatch(advice);
    });

    test('says why batch members wait, and that failed ones must be retried first', async () => {
      const run = () =>
        runOwner(on.jobs, job => awaitLabels(job).then(() => Promise.reject(new PermanentError('no labels'))));
      await run();
      await on.jobs.queues.pause('default');
      expect(await shown()).toContain('Members such as label-3 are waiting for a paused queue');

      await on.jobs.queues.resume('default');
      const handlers = [on.jobs.handler(printLabel, () => Promise.reject(new PermanentError('jammed')))];
      await on.jobs.executor({ lease: false, handlers }).runUntilIdle();
      await run();

      expect(await shown()).toMatch(/Retry those first.*labels batch incomplete/);
      expect(await shown(linkOf(await visitor.get(page), 'View failed members'))).toContain('label-2');
      expect((await new Operator(on).types('show', owner.id)).out).toContain('retry --batch-of=order-1');
    });
  });

  test('a signal needs its own permission, a current form and a valid value', async () => {
    await runOwner(
      on.jobs,
      async job => void (await job.waitForSignal(`approved:${job.payload.apiKey}`, { timeout: '1d' })),
    );
    const sender = { ...everything, may: 'act', maySignal: true } as const;
    const [, since] = /name="since" value="(\d+)"/.exec((await visitor.get(page, sender)).text)!;
    const form = { action: 'signal', step: '1', since: since!, value: 'true' };
    const send = (fields = {}) => new Visitor(on, { definitions: [fulfil] }).post(page, { ...form, ...fields }, sender);

    expect(await shown()).not.toContain('Send signal');
    expect((await visitor.post(page, form)).status).toBe(403);
    expect((await visitor.post(page, form, { ...sender, scopes: ['globex'] })).status).toBe(404);
    expect(await visitor.noticeOf(await send({ since: '-1' }))).toContain('Nothing was sent');
    expect(await send({ value: 'yes' })).toMatchObject({ status: 422, text: expect.stringContaining('not JSON') });
    expect(await send({ value: '1' })).toMatchObject({ status: 422, text: expect.stringContaining('boolean') });
    expect((await send({ value: '1' })).text).not.toContain('sk-12345678');
    expect(await visitor.noticeOf(await send())).toContain('The signal was sent.');
    expect(await shown()).toMatch(/approved:‹hidden› \(step \d\) signal unread.*ann sent it a signal .* approved/);
  });

  test('a signal whose number would change is sent only when it is submitted again', async () => {
    await runOwner(on.jobs, async job => void (await job.waitForSignal('approved', { timeout: '1d' })));
    const sender = { ...everything, may: 'act', maySignal: true } as const;
    const [, since] = /name="since" value="(\d+)"/.exec((await visitor.get(page, sender)).text)!;
    const form = { action: 'signal', step: '1', since: since!, value: '12345678901234567890.5' };
    const send = (fields = {}) => new Visitor(on, { definitions: [] }).post(page, { ...form, ...fields }, sender);

    const asked = await send();
    const [, accepted] = /name="accepted" value="(.*?)"/.exec(asked.text) ?? [];

    expect(asked).toMatchObject({ status: 422, text: expect.stringContaining('is read as 12345678901234567000') });
    expect((await send({ accepted, value: '9007199254740993.5' })).status).toBe(422);
    expect(await visitor.noticeOf(await send({ accepted }))).toContain('If its schema rejects');
  });

  describe('a retry', () => {
    async function failedForm(ran: string[] = []) {
      await runOwner(on.jobs, failAfterSteps(ran));
      const [, revision] = /name="revision" value="(\d+)"/.exec((await visitor.get(page)).text)!;
      return { action: 'retry', revision: revision!, redo: ['1', '3'] };
    }

    test('redoes the selected steps, and records them in the audit log', async () => {
      const ran: string[] = [];

      const answer = await visitor.post(page, await failedForm(ran));
      await runOwner(on.jobs, failAfterSteps(ran));

      expect(await visitor.noticeOf(answer)).toContain('The job was requeued');
      expect(ran.slice(3)).toEqual(['lines', 'charge:2']);
      expect(await shown()).toMatch(/ann retried it .* steps to redo: lines, charge:2/);
    });

    test('forgets no step if the form is outdated, invalid, cross-origin or not permitted', async () => {
      const form = await failedForm();

      expect(await visitor.noticeOf(await visitor.post(page, { ...form, revision: '0' }))).toContain(
        'The job has changed',
      );
      expect(await visitor.noticeOf(await visitor.post(page, { ...form, budget: 'rest' }))).toContain(
        'only with new attempts',
      );
      expect((await visitor.post(page, { ...form, redo: ['1', '4'] })).status).toBe(400);
      expect((await visitor.post(page, form, everything, { 'sec-fetch-site': 'cross-site' })).status).toBe(403);
      expect((await visitor.post(page, form, { ...everything, may: ['cancel'] })).status).toBe(403);
      expect((await visitor.post(page, form, { ...everything, scopes: ['globex'] })).status).toBe(404);
      expect(await acme().steps(owner.id)).toHaveLength(3);
      expect(await acme().get(owner.id)).toMatchObject({ state: 'failed' });
    });
  });
});
