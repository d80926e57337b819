import { beforeEach, describe, expect, test } from '@jest/globals';
import { withField } from '../../src/core/job/submission.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { FailureReason } from '../../src/core/job/states.ts';
import type { JobFilter, JobOrder } from '../../src/core/contracts/job-queries.ts';
import type { PageOptions } from '../../src/admin/jobs/job-lists.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import type { Submission } from '../../src/core/job/submission.ts';
import type { Jobs } from '../../src/jobs.ts';
import { ManualClock } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { useSeveral } from '../faults/processes/support/several.ts';
import { executeStandardSql } from '../support/standard-sql.ts';

const charge = defineJob<object>()({ name: 'card.charge', queue: 'billing', maxAttempts: 1 });
const receipt = defineJob<object>()({ name: 'receipt.send', queue: 'mail' });

const minute = 60_000;

/** The jobs of several orders; `7` and `77` reveal false substring matches. */
async function arrange(jobs: Jobs | MemoryJobs, clock: ManualClock): Promise<void> {
  await jobs.store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
  const add = async (submission: Submission) => {
    clock.advance(minute);
    await jobs.submit(submission);
  };
  const fail = async (id: string, error: string, scope = '', failureReason: FailureReason = 'attempts_exhausted') => {
    clock.advance(minute);
    const attempt = (await jobs.store.tryStart({ scope, id }, 'e'))!;
    await jobs.store.settle([{ ...attempt, progress: null, outcome: 'failed', failureReason, error }]);
  };

  await add(
    charge.create({ note: 'a "quoted" 100% tea' }, { id: '77:charge', metadata: { orderId: '77', city: 'Ulm' } }),
  );
  await add(
    receipt.create(
      { to: 'ann@example.org' },
      { id: '77:receipt', metadata: { orderId: '77' }, notBefore: new Date('2030-01-01T01:00Z') },
    ),
  );
  await add(
    withField(charge.create({}, { id: '7:charge', scope: 'acme', metadata: { orderId: '7' } }), 'uniqueKey', 'card_1'),
  );
  await add(receipt.create({}, { id: '7:receipt', scope: 'acme', notBefore: new Date('2030-01-01T00:30Z') }));
  await add(charge.create({}, { id: 'late', priority: 5 }));
  await fail('late', 'Error: ECONNREFUSED 10.0.0.7');
  await fail('77:charge', 'Error: took too long', '', 'timeout');
  clock.advance(minute);
  await jobs.scope('acme').cancel('7:receipt');
}

const searches: Array<[filter: JobFilter, page: PageOptions, expected: string]> = [
  [{}, { order: 'created' }, 'late 7:receipt 7:charge 77:receipt 77:charge'],
  [{}, { order: 'ended' }, '7:receipt 77:charge late'],
  [{}, { order: 'due' }, '7:charge 77:receipt'],
  [{ states: ['failed'] }, { order: 'ended' }, '77:charge late'],
  [{ states: ['failed', 'cancelled'], names: ['receipt.send'] }, { order: 'ended' }, '7:receipt'],
  [{ states: [] }, { order: 'ended' }, ''],
  [{ queues: ['mail'] }, { order: 'due' }, '77:receipt'],
  [{ names: [] }, { order: 'due' }, ''],
  [{ scope: 'acme' }, { order: 'due' }, '7:charge'],
  [{ scope: 'acme' }, { order: 'ended' }, '7:receipt'],
  [{ ids: ['late', '7:charge', 'none'] }, {}, 'late 7:charge'],
  [{ ids: ['late', '7:charge'], scope: 'acme' }, {}, '7:charge'],
  [{ ids: [] }, {}, ''],
  [{ idPrefix: '7' }, {}, '7:receipt 7:charge 77:receipt 77:charge'],
  [{ idPrefix: '77:' }, {}, '77:receipt 77:charge'],
  [{ idPrefix: '77:' }, { order: 'ended' }, '77:charge'],
  [{ idPrefix: '7%' }, {}, ''],
  [{ metadata: { orderId: '7' } }, {}, '7:charge'],
  [{ metadata: { orderId: '77' } }, {}, '77:receipt 77:charge'],
  [{ metadata: { orderId: '77', city: 'Ulm' } }, {}, '77:charge'],
  [{ metadata: { orderId: 'Ulm' } }, {}, ''],
  [{ text: 'ECONNREFUSED' }, {}, 'late'],
  [{ text: 'econnRefused' }, {}, 'late'],
  [{ text: '100%' }, {}, '77:charge'],
  [{ text: '1%a' }, {}, ''],
  [{ text: 'card_' }, {}, '7:charge'],
  [{ text: 'a "quoted"' }, {}, '77:charge'],
  [{ text: '"to":"ann' }, {}, '77:receipt'],
  [{ text: 'Ulm' }, {}, '77:charge'],
  [{ text: 'Ulm', textIn: ['id', 'payload', 'error', 'uniqueKey'] }, {}, ''],
  [{ text: 'receipt', textIn: ['id'], states: ['queued'] }, {}, '77:receipt'],
  [{ text: ':', createdFrom: new Date('2030-01-01T00:04Z') }, {}, 'late 7:receipt'],
  [{ createdFrom: new Date('2030-01-01T00:02Z'), createdBefore: new Date('2030-01-01T00:04Z') }, { order: 'created' }, '7:charge 77:receipt'],
  [{ finishedFrom: new Date('2030-01-01T00:06Z'), finishedBefore: new Date('2030-01-01T00:07Z') }, { order: 'ended' }, 'late'],
]; // prettier-ignore

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 1);
  const jobs = () => hosts[0]!.jobs;
  const idsOf = (page: { readonly jobs: ReadonlyArray<{ readonly id: string }> }) =>
    page.jobs.map(({ id }) => id).join(' ');

  describe('among the jobs of several orders', () => {
    beforeEach(() => arrange(jobs(), clock));

    test.each(searches)('%j with %j finds exactly the matching jobs', async (filter, page, expected) => {
      const found = await jobs().admin.list(filter, page);

      expect(idsOf(found)).toBe(expected);
      expect(found).toMatchObject({ next: null, searchedTo: null });
    });

    test.each(searches)('%j with %j finds all matches when each page scans one job', async (filter, page, expected) => {
      const seen: string[] = [];
      let turns = 0;
      for (let cursor: string | null | undefined; cursor !== null && turns < 20; turns++) {
        const part = await jobs().admin.list(filter, { ...page, limit: 1, examine: 1, ...(cursor && { cursor }) });
        seen.push(...part.jobs.map(({ id }) => id));
        expect(part.next !== null || part.searchedTo === null).toBe(true);
        cursor = part.next;
      }

      expect(seen.join(' ')).toBe(expected);
      expect(turns).toBeLessThan(20);
    });

    test('count and bulk calls match exactly the jobs that the filter lists', async () => {
      const filter = { text: ':receipt' };
      const all = { limit: 'all' } as const;

      expect((await jobs().admin.counts(filter)).total).toBe(2);
      expect(await jobs().admin.cancelAll(filter, { ...all, preview: true })).toEqual({ matched: 1, affected: 1 });
      expect(await jobs().admin.cancelAll(filter, all)).toEqual({ matched: 1, affected: 1 });
      expect(await jobs().deadLetters.resurrect({ text: 'ECONNREFUSED' }, all)).toEqual({ matched: 1, affected: 1 });
      expect(await jobs().deadLetters.purge({ metadata: { city: 'Bonn' } }, all)).toEqual({ matched: 0, affected: 0 });
      expect(idsOf(await jobs().admin.list({ states: ['queued'] }))).toBe('late 7:charge');
    });

    test('a label made of punctuation does not match across two adjacent labels', async () => {
      await jobs().submit(charge.create({}, { id: 'odd', metadata: { a: 'x,', ':': 'v' } }));

      expect(idsOf(await jobs().admin.list({ metadata: { ':': 'v' } }))).toBe('odd');
      expect(idsOf(await jobs().admin.list({ metadata: { ',': ':' } }))).toBe('');
    });

    test('jobs with similar labels do not end a bulk call before it reaches the matching ones', async () => {
      await jobs().submit(charge.create({}, { id: 'wanted', metadata: { a: '' } }));
      clock.advance(minute);
      await jobs().submit(Array.from({ length: 300 }, () => charge.create({}, { metadata: { 'x"a': '' } })));

      expect(await jobs().admin.cancelAll({ metadata: { a: '' } }, { limit: 'all' })).toEqual({ matched: 1, affected: 1 });
      expect(await jobs().get('wanted')).toMatchObject({ state: 'cancelled' });
    }); // prettier-ignore

    test('a search in one scope finds nothing in another', async () => {
      expect(idsOf(await jobs().scope('acme').list({ text: 'receipt' }))).toBe('7:receipt');
      expect(idsOf(await jobs().scope('acme').deadLetters.list({ text: 'ECONN' }))).toBe('');
      expect(idsOf(await jobs().scope('acme').deadLetters.list({ states: ['cancelled'] }, { order: 'ended' }))).toBe('7:receipt');
    }); // prettier-ignore
  });

  test('a search that hits its scan limit reports how far it got, and resumes from there', async () => {
    await jobs().submit(receipt.create({}, { id: 'old' }));
    for (let index = 0; index < 5; index++) {
      clock.advance(minute);
      await jobs().submit(charge.create({}, { id: `new-${index}` }));
    }

    const first = await jobs().admin.list({ queues: ['mail'] }, { examine: 3 });
    const second = await jobs().admin.list({ queues: ['mail'] }, { examine: 3, cursor: first.next! });

    expect(first).toMatchObject({ jobs: [], searchedTo: new Date('2030-01-01T00:02Z') });
    expect(second).toMatchObject({ jobs: [{ id: 'old' }], next: null, searchedTo: null });
  });

  test('a plain list with default options finds every match, however old', async () => {
    await jobs().submit(receipt.create({}, { id: 'old' }));
    await many(12_000);

    expect(idsOf(await jobs().admin.list({ queues: ['mail'] }))).toBe('old');
    expect(await jobs().admin.list({ queues: ['mail'] }, { order: 'created' })).toMatchObject({
      jobs: [],
      next: expect.any(String),
      searchedTo: expect.any(Date),
    });
    expect(await jobs().admin.cancelAll({ text: 'old' }, { limit: 1 })).toEqual({ matched: 1, affected: 1 });
  });

  test('jobs with equal timestamps are listed once each, in every sort order', async () => {
    await many(30);
    await hosts[0]!.orm.em.fork().execute('update durable_job set created_at = 5000000, next_run_at = 5000000');
    const list = (order: JobOrder, filter: JobFilter) => everything(order, filter, { limit: 4, examine: 7 });

    for (const order of ['created', 'due'] as const) {
      expect(new Set(await list(order, {})).size).toBe(30);
      expect(await list(order, { text: 'many' })).toHaveLength(30);
    }
  });

  test('jobs a microsecond apart are found, wherever a page ends', async () => {
    await jobs().submit(Array.from({ length: 30 }, (_, index) => charge.create({}, { id: `many-${index}` })));

    for (const order of ['created', 'due'] as const) {
      expect(new Set(await everything(order, { text: 'many' }, { limit: 200, examine: 7 })).size).toBe(30);
    }
  });

  test('the next due jobs are merged from many lanes', async () => {
    const ids = Array.from({ length: 24 }, (_, index) => `due-${index}`);
    const submissions = ids.map((id, index) => {
      const notBefore = new Date(clock.now() / 1000 + index * minute);
      return charge.create({}, { id, queue: `queue-${(index * index) % 7}`, priority: index % 3, notBefore });
    });
    await jobs().submit(submissions.reverse());

    expect(await everything('due', {}, { limit: 2 })).toEqual(ids);
    expect(await everything('due', { text: 'due-' }, { limit: 5, examine: 4 })).toEqual(ids);
  });

  test('one lane is listed to its end, page by page', async () => {
    const ids = Array.from({ length: 30 }, (_, index) => `due-${index}`);
    await jobs().submit(ids.map(id => charge.create({}, { id })));

    expect(await everything('due', {}, { limit: 4 })).toEqual(ids);
  });

  test('a search in one long and one short lane stays within its scan limit', async () => {
    await many(30);
    await jobs().submit(receipt.create({}));

    expect(await jobs().admin.list({ text: 'none' }, { order: 'due', examine: 7 })).toMatchObject({
      jobs: [],
      searchedTo: expect.any(Date),
    });
  });

  describe('a cursor', () => {
    beforeEach(() => many(5));

    test('from another sort order, another filter or a plain list is rejected', async () => {
      const { list } = jobs().admin;
      const cursorOf = async (...[filter, page]: Parameters<typeof list>) => (await list(filter, { ...page, limit: 2 })).next!;
      const own = await cursorOf({ queues: ['a', 'many'] }, { order: 'created' });
      const foreign = [
        await cursorOf({ queues: ['many'] }, { order: 'created' }),
        await cursorOf({ queues: ['a', 'many'] }, { order: 'due' }),
        await cursorOf({ queues: ['a', 'many'], scope: '' }, { order: 'created' }),
        await cursorOf({}),
        'x',
      ];

      expect((await list({ queues: ['many', 'a'] }, { order: 'created', cursor: own })).jobs).toHaveLength(3);
      for (const cursor of foreign) {
        const refused = list({ queues: ['a', 'many'] }, { order: 'created', cursor });
        await expect(refused).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'cursor' });
      }
      await expect(list({}, { cursor: own })).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'cursor' });
    }); // prettier-ignore

    test('stays valid when a relative time filter has moved', async () => {
      const since = () => ({ createdFrom: new Date(clock.now() / 1000 - 1440 * minute) });
      const first = await jobs().admin.list(since(), { order: 'created', limit: 3 });
      clock.advance(minute);

      expect((await jobs().admin.list(since(), { order: 'created', cursor: first.next! })).jobs).toHaveLength(2);
    });
  });

  test.each([
    ['order', {}, { order: 'newest' }],
    ['order', { states: ['queued', 'failed'] }, { order: 'ended' }],
    ['order', { states: ['running'] }, { order: 'due' }],
    ['examine', {}, { examine: 0 }],
    ['examine', {}, { examine: 1_000_001 }],
    ['text', { text: '' }, {}],
    ['text', { text: 'x'.repeat(1001) }, {}],
    ['text', { text: 'a\u0000' }, {}],
    ['textIn', { textIn: ['id'] }, {}],
    ['textIn', { text: 'x', textIn: ['name'] }, {}],
    ['ids', { ids: 'a' }, {}],
    ['ids', { ids: ['a b'] }, {}],
    ['ids', { ids: Array.from({ length: 1001 }, () => 'a') }, {}],
    ['idPrefix', { idPrefix: '' }, {}],
    ['metadata', { metadata: {} }, {}],
    ['metadata', { metadata: { orderId: 77 } }, {}],
    ['metadata', { metadata: { orderId: undefined } }, {}],
    ['metadata', { metadata: 'orderId' }, {}],
  ])('an invalid %s is rejected: %j, %j', async (option, filter, page) => {
    await expect(jobs().admin.list(filter as never, page as never)).rejects.toMatchObject({ code: 'INVALID_OPTION', option });
  }); // prettier-ignore

  async function everything(order: JobOrder, filter: JobFilter, page: PageOptions): Promise<string[]> {
    const seen: string[] = [];
    for (let cursor: string | null | undefined; cursor !== null;) {
      const part = await jobs().admin.list(filter, { ...page, order, ...(cursor && { cursor }) });
      seen.push(...part.jobs.map(({ id }) => id));
      cursor = part.next;
    }

    return seen;
  }

  /** Inserted by SQL, newer than all others. */
  async function many(count: number): Promise<void> {
    await jobs().submit(charge.create({}, { id: 'many-0', queue: 'many' }));
    await executeStandardSql(
      hosts[0]!.orm,
      `insert into durable_job (scope_hash, id, scope, name, version, payload, queue, priority, max_attempts, attempt_limit,
         next_run_at, state, attempt_count, failure_count, on_interrupt, progress, revision, created_at)
       with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count - 1})
       select scope_hash, 'many-' || i, scope, name, version, payload, queue, priority, max_attempts, attempt_limit,
         next_run_at + i, state, attempt_count, failure_count, on_interrupt, progress, revision, created_at + i
       from durable_job cross join n where id = 'many-0'`,
    );
  }
});

describe('in memory', () => {
  test.each(searches)('%j with %j finds exactly the matching jobs', async (filter, page, expected) => {
    const clock = new ManualClock();
    const jobs = new MemoryJobs({ clock });
    await arrange(jobs, clock);

    expect((await jobs.admin.list(filter, page)).jobs.map(({ id }) => id).join(' ')).toBe(expected);
  });
});
