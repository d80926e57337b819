import { describe, expect, test } from '@jest/globals';
import { defineJob } from '../../src/index.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import { fieldsIn, idsIn, linkIn } from './support/listed.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const login = defineJob<object>()({ name: 'shop.login' });
const restricted = { ...everything, mayReadPayloads: false };
const jobPage = { page: 'job', scope: '', id: 'a' };

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on, { definitions: [login], links: job => [{ label: job.payload, href: '/' }] });
  const plain = new Visitor(on);
  const failed = (payload: object, error: string) => {
    return failJob(on, login.create(payload, { id: 'a', subject: 'cust:42', metadata: { plan: 'gold' } }), { error });
  };

  describe("a payload's secret", () => {
    test('is masked in the first line of an error, in the list and in a preview', async () => {
      await failed({ password: 'hunter22' }, 'Error: login with hunter22 failed');
      on.clock.advance(1000);

      for (const page of ['jobs', 'bulk']) {
        expect(textOf((await plain.get({ page, do: 'bulk-retry' })).text)).toContain('login with ‹hidden› failed');
      }
    });

    test('stays masked after an edit has replaced it', async () => {
      await failed({ password: 'hunter22' }, 'Error: login with hunter22 failed');
      await visitor.post(jobPage, { action: 'repair', payload: '{"password":"swordfish"}' });

      expect(await on.jobs.get('a')).toMatchObject({ isRepaired: true });
      expect(textOf((await plain.get(jobPage)).text)).toContain('login with ‹hidden› failed');
    });

    test("is masked in the audit log's reasons, which outlast the job", async () => {
      await on.jobs.submit(login.create({ password: 'hunter22' }, { id: 'a' }));
      await on.jobs.submit(login.create({}, { id: 'b' }));
      await on.jobs.cancel('a', { actor: 'ann', reason: 'hunter22 has expired' });
      await on.jobs.cancel('b', { actor: 'ann', reason: 'wrong order' });
      await on.jobs.scope('').purge({ ids: ['b'] }, { limit: 1 });

      const text = textOf((await plain.get({ page: 'audit' })).text);
      expect(text).toContain('‹hidden› has expired');
      expect(text).toContain('wrong order');
    });
  });

  describe('a user without mayReadPayloads', () => {
    test("gets an error's class and code, and none of the application's links", async () => {
      await failed({ city: 'Lisbon' }, 'TypeError: connect ECONNREFUSED in Lisbon');

      // Fills the cache of masked rows.
      await visitor.get({ page: 'jobs' });

      for (const query of [jobPage, { page: 'jobs' }]) {
        const { text } = await visitor.get(query, restricted);
        expect(text).toContain('TypeError (ECONNREFUSED)');
        expect(text).not.toMatch(/Lisbon|cust:42|gold/);
      }
    });

    test('finds a job only by its id or name', async () => {
      await failJob(on, login.create({ city: 'Lisbon' }, { id: 'order-7', subject: 'cust:42' }), { error: 'Porto' });
      const found = async (text: string) => idsIn(await visitor.get({ page: 'jobs', text }, restricted));

      expect([await found('der-7'), await found('shop.login')]).toEqual([['order-7'], ['order-7']]);
      for (const text of ['Lisbon', 'city=Lisbon', 'Porto', 'cust:42']) {
        expect(await found(text)).toEqual([]);
      }
    });

    test.each<Record<string, string>>([{ subject: 'cust:42' }, { label: 'plan=gold' }])(
      'is refused the filter %j',
      async filter => {
        await failed({}, 'Error');
        const confirmed = { action: 'bulk-retry', confirmed: 'yes', until: '2100-01-01' };

        const answers = [
          await visitor.get({ page: 'jobs', ...filter }, restricted),
          await visitor.get({ page: 'bulk', do: 'bulk-retry', ...filter }, restricted),
          await visitor.post({ page: 'bulk', ...filter }, confirmed, restricted),
        ];

        expect(answers.map(({ status, text }) => [status, text.includes('mayReadPayloads')])).toEqual(
          Array(3).fill([400, true]),
        );
        expect(await on.jobs.get('a')).toMatchObject({ state: 'failed' });
      },
    );

    test("can change a job's queue, but not its payload", async () => {
      await failed({ city: 'Lisbon' }, 'Error');

      expect((await visitor.get({ ...jobPage, page: 'edit' }, restricted)).text).not.toContain('<textarea');
      expect((await visitor.post(jobPage, { action: 'repair', payload: '{}' }, restricted)).status).toBe(422);
      await visitor.post(jobPage, { action: 'repair', queue: 'slow' }, restricted);

      expect(await on.jobs.get('a')).toMatchObject({ queue: 'slow', state: 'queued', isRepaired: false });
    });

    test('can neither see, find nor change a limit key', async () => {
      await on.jobs.limits.pause('shop:lisbon', { actor: 'ben' });

      expect((await visitor.get({ page: 'limits' }, restricted)).status).toBe(403);
      expect((await visitor.post({}, { action: 'resume-key', key: 'shop:lisbon' }, restricted)).status).toBe(403);
      expect((await visitor.get({ page: 'audit' }, restricted)).text).not.toContain('lisbon');
      expect((await visitor.get({ page: 'audit', target: 'shop:lisbon' }, restricted)).text).toContain(
        'No audit entries',
      );
    });
  });

  test('a search for a subject, and its bulk action, take no job of a longer subject', async () => {
    await on.jobs.submit([
      ...['cust:42', 'cust:420', 'cust:42-1'].map((subject, index) => {
        return login.create({ customer: subject }, { id: `job-${index}`, subject });
      }),
      login.create({ customer: 'cust:4200' }, { id: 'without-subject' }),
      login.create({ note: 'moved from\ncust:42' }, { id: 'mention' }),
    ]);
    on.clock.advance(1000);

    const list = await plain.get({ page: 'jobs', text: 'cust:42' });
    const preview = await plain.get({ page: 'bulk', do: 'bulk-cancel', text: 'cust:42', match: 'displayed' });

    expect(idsIn(list)).toEqual(['job-0', 'mention']);
    expect(fieldsIn(preview).job).toEqual(['["","job-0"]', '["","mention"]']);
    expect(linkIn(preview, 'cust:42')).toMatchObject({ page: 'jobs', subject: 'cust:42' });
  });
});
