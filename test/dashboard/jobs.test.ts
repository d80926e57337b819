import { describe, expect, test } from '@jest/globals';
import { aClaim, aSubmission, buildReport, someSubmissions, useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on);
  const idsOn = async (query: Readonly<Record<string, string>>, access = everything) => {
    const { text } = await visitor.get({ page: 'jobs', ...query }, access);
    return [...text.matchAll(/<span class="id"><bdi>([^<]*)/g)].map(([, id]) => id).join(' ');
  };

  describe('the list of jobs', () => {
    const cases: ReadonlyArray<readonly [Readonly<Record<string, string>>, string]> = [
      [{}, 'scheduled report tenant interrupted failed-2 failed-1'],
      [{ view: 'waiting' }, 'tenant report scheduled'],
      [{ view: 'failed' }, 'failed-2 failed-1'],
      [{ view: 'interrupted' }, 'interrupted'],
      [{ view: 'running' }, ''],
      [{ scope: 'acme' }, 'tenant'],
      [{ name: 'report.build' }, 'report'],
      [{ queue: 'reports' }, 'report'],
      [{ view: 'failed', reason: 'timeout' }, 'failed-2'],
      [{ label: 'orderId=77' }, 'failed-1'],
      [{ text: 'ECONNREFUSED' }, 'failed-1'],
      [{ view: 'failed', within: '1h' }, 'failed-2'],
      [{ view: 'failed', before: '2030-01-01T01:30:00Z' }, 'failed-1'],
      [{ text: 'nothing has this' }, ''],
    ];

    test.each(cases)('%j', async (query, ids) => {
      on.clock.advance(3_600_000);
      await failJob(on, aSubmission({ id: 'failed-1', metadata: { orderId: '77' } }), {
        error: 'connect ECONNREFUSED',
      });
      on.clock.advance(3_600_000);
      await failJob(on, aSubmission({ id: 'failed-2' }), { reason: 'timeout' });
      await failJob(on, aSubmission({ id: 'interrupted' }), { outcome: 'interrupted', reason: 'shutdown' });
      await on.jobs.submit(aSubmission({ id: 'tenant', scope: 'acme' }));
      await on.jobs.submit(aSubmission({ id: 'report', definition: buildReport, queue: 'reports' }));
      await on.jobs.submit(aSubmission({ id: 'scheduled', notBefore: new Date('2031-01-01') }));
      on.clock.advance(1000);

      expect(await idsOn(query)).toBe(ids);
    });

    test('is paged, and lists each job once', async () => {
      await on.jobs.submit(someSubmissions(120));
      const seen: string[] = [];
      let link: string | undefined = '?page=jobs';
      while (link !== undefined) {
        const query = Object.fromEntries(new URLSearchParams(link.replaceAll('&#38;', '&')));
        const { text } = await visitor.get(query);
        seen.push(...[...text.matchAll(/name="job" value="([^"]+)"/g)].map(([, job]) => job!));
        link = /href="([^"]+)"[^>]*>\s*Next page/.exec(text)?.[1];
      }

      expect([seen.length, new Set(seen).size]).toEqual([120, 120]);
    });

    test('shows how many jobs were added since, only when it is refreshed', async () => {
      await on.jobs.submit(aSubmission());
      const opened = new Date(on.clock.now() / 1000).toISOString();
      on.clock.advance(1000);
      expect(textOf((await visitor.get({ page: 'jobs', opened })).text)).not.toContain('· Refresh');

      await on.jobs.submit(someSubmissions(2));
      expect(textOf((await visitor.get({ page: 'jobs', opened })).text)).toContain('2 new jobs · Refresh');
    });

    test('shows a user with two scopes one at a time, and never another scope', async () => {
      for (const scope of ['acme', 'globex', 'initech']) {
        await on.jobs.submit(aSubmission({ id: `of-${scope}`, scope }));
      }
      const access = { ...everything, scopes: ['acme', 'globex'] };

      expect(await idsOn({}, access)).toBe('of-acme');
      expect((await visitor.get({ page: 'jobs', text: 'x' }, access)).text).toContain(
        '?page=jobs&#38;text=x&#38;scope=globex',
      );
      expect(await idsOn({ scope: 'globex' }, access)).toBe('of-globex');
      expect((await visitor.get({ page: 'jobs', scope: 'initech' }, access)).status).toBe(404);
    });

    test('shows how to submit a job when it is empty', async () => {
      expect(textOf((await visitor.get({ page: 'jobs' })).text)).toContain('await jobs.submit(');
    });
  });

  describe('the search box', () => {
    test('opens a job by its id, in any scope', async () => {
      await on.jobs.submit(aSubmission({ id: 'order-1', scope: 'acme' }));

      const { headers } = await visitor.get({ page: 'jobs', find: ' order-1 ' });
      expect(headers.get('location')).toBe('?page=job&scope=acme&id=order-1');
    });

    test('opens the job of a UUID in upper case', async () => {
      const id = '0b0e5f5e-aaaa-4bbb-8ccc-dddddddddddd';
      await on.jobs.submit(aSubmission({ id, scope: 'acme' }));

      const { headers } = await visitor.get({ page: 'jobs', find: ` ${id.toUpperCase()}\n` });

      expect(headers.get('location')).toBe(`?page=job&scope=acme&id=${id}`);
    });

    test('ignores case, and still hides matches in secrets', async () => {
      await on.jobs.submit([
        aSubmission({ id: 'a', payload: { name: 'Müller' } }),
        aSubmission({ id: 'b', metadata: { name: 'müller' } }),
        aSubmission({ id: 'c', payload: { password: 'Müller' } }),
      ]);

      expect((await idsOn({ text: 'MÜLLER' })).split(' ').sort()).toEqual(['a', 'b']);
    });

    test('runs a text search for anything else', async () => {
      await on.jobs.submit([aSubmission({ id: 'a', scope: 'acme' }), aSubmission({ id: 'a', scope: 'globex' })]);

      expect((await visitor.get({ page: 'jobs', find: 'no route & host' })).headers.get('location')).toBe(
        '?page=jobs&text=no+route+%26+host',
      );
      expect((await visitor.get({ page: 'jobs', find: 'a' })).headers.get('location')).toBe('?page=jobs&text=a');
      expect(
        (await visitor.get({ page: 'jobs', find: 'a' }, { ...everything, scopes: ['acme'] })).headers.get('location'),
      ).toContain('scope=acme');
    });

    test('matches a number in labels, but not a line number in a stack', async () => {
      await failJob(on, aSubmission({ id: 'a' }), { error: 'Error: no\n    at pay (pay.ts:77:1)' });
      await on.jobs.submit(aSubmission({ id: 'b', metadata: { orderId: '77' } }));

      expect(await idsOn({ text: '77' })).toBe('b');
      expect(await idsOn({ text: 'pay.ts:77' })).toBe('a');
    });

    test.each([
      [{ text: 'Order #77' }, 'Try 77'],
      [{ name: 'card.charge@2' }, 'Try card.charge'],
    ])('suggests other spellings of %j, which finds nothing', async (query, offer) => {
      expect(textOf((await visitor.get({ page: 'jobs', ...query })).text)).toContain(offer);
    });

    test("doesn't search payloads that are entirely hidden", async () => {
      await on.jobs.submit(someSubmissions(60, { payload: { note: 'hunter' } }));

      const { text } = await new Visitor(on, { redact: 'all' }).get({ page: 'jobs', text: 'hunter' });

      expect(text).not.toContain('Next page');
    });

    test("doesn't reveal a secret by matching it", async () => {
      await on.jobs.submit(aSubmission({ id: 'a', payload: { note: 'hunter', password: 'hunter2' } }));

      expect(await idsOn({ text: 'hunter' })).toBe('a');
      expect(await idsOn({ text: 'hunter2' })).toBe('');
      expect(await idsOn({ text: '"password":"h' })).toBe('');
    });
  });

  test('a running job shows its progress', async () => {
    await on.jobs.submit(aSubmission({ id: 'a' }));
    const { attempts } = await on.store.claim(aClaim());
    await on.store.progress([{ ...attempts[0]!, value: 40, message: 'row 4 of 10' }]);

    expect(textOf((await visitor.get({ page: 'jobs' })).text)).toContain('40 % row 4 of 10');
  });
});
