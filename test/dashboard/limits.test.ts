import { expect, test } from '@jest/globals';
import type { DashboardAccess } from '../../src/dashboard/index.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { aShopJob, awkwardKeys, blockKey, bookEntry, callShop, startFirst, syncShop, useLimits } from './support/limited-jobs.ts'; // prettier-ignore
import { everything, textOf, Visitor } from './support/visitor.ts';

const tenant: DashboardAccess = { actor: 'eve', may: 'act', scopes: ['acme'] };

function unescaped(markup: string): string {
  return markup.replace(/&#(\d+);/g, (_, code: string) => String.fromCharCode(Number(code)));
}

function queryOf(href: string): Record<string, string> {
  return Object.fromEntries(new URLSearchParams(unescaped(href)));
}

forEachDriver(driver => {
  const on = useJobs(driver);
  useLimits(on);
  const visitor = new Visitor(on);
  const read = async (query: Record<string, string>, access = everything) => {
    return textOf((await visitor.get({ page: 'limits', ...query }, access)).text);
  };
  const act = (action: string, key: string, fields: Record<string, string> = {}) => {
    return visitor.post({ page: 'limits' }, { action, key: JSON.stringify(key), ...fields });
  };
  const statusOf = async (key: string) => (await on.jobs.limits.list({ keys: [key] }))[0]!;

  test('keys that are full, paused or overridden are listed, and any other can be looked up', async () => {
    expect(await read({})).toContain('No key is full, paused or overridden');
    await startFirst(on, aShopJob(syncShop, 'busy'), aShopJob(syncShop, 'busy'), aShopJob(syncShop, 'idle'));
    await startFirst(on, aShopJob(callShop, 'fast'), aShopJob(callShop, 'fast'));
    await on.jobs.limits.pause('held', { actor: 'ben' });
    await on.jobs.limits.set('large', { concurrency: 2000 });

    const text = await read({});
    expect(text).toContain('busy 1 of 1 1 at concurrency limit Pause');
    expect(text).toContain('fast 1 1 1/90s at rate limit Next start in 1 min Pause');
    expect(text).toContain('held 0 0 paused Changed by ben , now Resume');
    expect(text).toContain('large 0 of 2,000 0 overridden');
    expect(text).not.toContain('idle');
    expect(await read({ key: 'idle' })).toContain('idle 0 of 1 1 not full, paused or overridden Pause');
    expect(await read({ key: 'held ' })).toMatch(/"held " 0 0 not full/);
    expect(await read({ key: 'held ' })).toMatch(/held 0 0 paused/);
    expect(await read({}, { ...everything, may: ['retry'] })).not.toMatch(/Pause|Resume|Set limits/);
    expect(await read({ page: 'overview' })).toContain('Limit keys: 2 full, 1 paused');
  });

  test('a key is paused, overridden, cleared and resumed, and the audit log links to it', async () => {
    const { headers } = await visitor.post({ page: 'limits', key: 'a' }, { action: 'pause-key', key: '"a"' });
    expect(await visitor.resultOf({ headers })).toEqual({
      to: '?page=limits&key=a',
      notice: expect.stringContaining('Key a: The key is paused'),
    });

    await act('limit-key', 'a', { concurrency: ' 5 ', rate: '40 per 90 seconds' });
    expect(await statusOf('a')).toMatchObject({
      isPaused: true,
      changedBy: 'ann',
      override: { concurrency: 5, rate: { max: 40, perMs: 90_000 } },
    });
    expect((await visitor.get({ page: 'limits' })).text).toMatch(/value="5".*name="rate" value="40\/90s"/s);

    await act('limit-key', 'a', { concurrency: '', rate: '2/s' });
    expect((await statusOf('a')).override).toEqual({ concurrency: null, rate: { max: 2, perMs: 1000 } });
    await act('clear-key', 'a');
    expect(await statusOf('a')).toMatchObject({ isPaused: true, override: null });
    await act('limit-key', 'a', { concurrency: '1' });
    await act('limit-key', 'a', { concurrency: '', rate: ' ' });
    await act('resume-key', 'a');
    expect(await on.jobs.limits.list()).toEqual([]);

    const { text } = await visitor.get({ page: 'audit', did: 'pause_key', target: 'a' });
    expect(textOf(text)).toContain('ann pause limit key a');
    expect(unescaped(text)).toContain('href="?page=limits&key=a"');
  });

  test.each([
    [{ concurrency: '0' }, 'Invalid concurrency limit "0".'],
    [{ concurrency: '5', rate: '40' }, 'Invalid rate limit "40".'],
    [{ rate: '40/2d' }, 'day'],
    [{ concurrency: '99999999999' }, 'concurrency'],
    [{ concurrency: '5', key: 'a' }, 'must be a JSON string'],
    [{ concurrency: '5', key: '""' }, 'key'],
  ])('the form %j is rejected and changes nothing', async (fields, message) => {
    const { status, text } = await act('limit-key', 'a', fields as Record<string, string>);

    expect([status, textOf(text)]).toEqual([400, expect.stringContaining(message)]);
    expect(await on.jobs.limits.list()).toEqual([]);
  });

  test('a key that is too long to exist is rejected', async () => {
    expect((await visitor.get({ page: 'limits', key: 'w'.repeat(129) })).status).toBe(400);
  });

  test('any key stays text, and its link and its form lead back to it', async () => {
    for (const key of awkwardKeys) {
      await on.jobs.limits.pause(key);
      const { text: list } = await visitor.get({ page: 'limits' });
      const { text } = await visitor.get(queryOf(/<a class="id" href="([^"]*)"/.exec(list)![1]!));
      const field = /name="action" value="resume-key".*?name="key" value="([^"]*)"/s.exec(text)![1]!;
      expect(list + text).not.toContain('<img');
      expect(field).not.toMatch(/[\r\n]/);

      await visitor.post({ page: 'limits' }, { action: 'resume-key', key: unescaped(field) });

      expect(await on.jobs.limits.list()).toEqual([]);
    }
  });

  test('the list is paged, and an action returns to the same page', async () => {
    for (let n = 100; n <= 200; n++) {
      await on.jobs.limits.pause(`k&${n}`);
    }

    const { text } = await visitor.get({ page: 'limits' });
    const next = queryOf(/href="([^"]*)">Next page/.exec(text)![1]!);
    expect(textOf(text).match(/k&\d+/g)).toHaveLength(100);
    expect((await read(next)).match(/k&\d+|Next page/g)).toEqual(['k&200']);

    const { headers } = await visitor.post(next, { action: 'resume-key', key: '"k&200"' });
    expect(await read(queryOf(headers.get('location')!))).toMatch(/The key was resumed.*No more keys/);
  });

  test("a job's page links to its key and names the limit that holds it back", async () => {
    await startFirst(on, aShopJob(syncShop, 'busy'), aShopJob(syncShop, 'busy', { id: 'second' }));
    await startFirst(on, aShopJob(callShop, 'fast'), aShopJob(callShop, 'fast', { id: 'later' }));
    const pageOf = (id: string) => visitor.get({ page: 'job', scope: '', id });

    const { text } = await pageOf('second');
    expect(textOf(text)).toContain('Limit key busy has reached its concurrency limit: 1 of 1 running.');
    expect(unescaped(text)).toMatch(/<dt>Limit key<\/dt>\s*<dd><a class="id" href="\?page=limits&key=busy"/);
    expect(textOf((await pageOf('later')).text)).toContain('rate limit of 1/90s. Its next job can start in 1 min');
  });

  test('an ordered key that an interrupted job blocks is a problem on the overview', async () => {
    await blockKey(on, aShopJob(bookEntry, 'ledger', { id: 'first' }), aShopJob(bookEntry, 'ledger'));

    expect(await read({ page: 'overview' })).toContain('Ordered key ledger is blocked by the interrupted job first');
  });

  test('a user of one scope learns neither who paused a key nor the job of another scope that holds it', async () => {
    const holder = aShopJob(bookEntry, 'ledger', { scope: 'globex', id: 'their-job' });
    await startFirst(on, holder, aShopJob(bookEntry, 'ledger', { scope: 'acme', id: 'own' }));
    const job = { page: 'job', scope: 'acme', id: 'own' };

    expect(await read(job)).toContain('This one waits for their-job ( running )');
    expect(await read(job, tenant)).toContain('ledger run in order. This one waits for an earlier job.');
    expect((await visitor.get(job, tenant)).text).not.toMatch(/globex|their-job|page=limits/);

    await on.jobs.limits.pause('ledger', { actor: 'operator-ben' });
    expect(await read(job)).toContain('ledger is paused. Its settings were last changed by operator-ben');
    expect(await read(job, tenant)).toContain('ledger is paused. Its settings were last changed now');
  });

  test("a key that repeats a secret of the payload is masked on the job's page, also in links", async () => {
    const payload = { shop: 'shop-s3cr3t-value', token: 's3cr3t-value' };
    await on.jobs.submit(aShopJob(syncShop, '', { id: 'keyed', payload }));
    await on.jobs.limits.pause(payload.shop);

    const { text } = await new Visitor(on, { redact: 'all' }).get({ page: 'job', scope: '', id: 'keyed' });

    expect(textOf(text)).toMatch(/Limit key \S+ is paused/);
    expect(text).not.toContain('s3cr3t');
  });
});
