import { beforeEach, describe, expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { DeadLetterFilter } from '../../src/admin/dead-letters.ts';
import { AmbientTransactionError } from '../../src/core/basics/errors.ts';
import type { FailureReason } from '../../src/core/job/states.ts';
import { forEachDriver } from '../support/orm.ts';
import { useSeveral } from '../faults/processes/support/several.ts';

const mail = defineJob<object>()({ name: 'mail', queue: 'mails', maxAttempts: 1 });
const report = defineJob<object>()({ name: 'report', queue: 'reports' });

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 1);
  const jobs = () => hosts[0]!.jobs;
  const letters = () => jobs().deadLetters;

  /** Failed: a and b (mail), c (report, in a tenant's scope). Also one job in each other state. */
  beforeEach(async () => {
    await jobs().store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
    await ended('a', 'failed', 'attempts_exhausted');
    await ended('b', 'failed', 'timeout');
    await ended('c', 'failed', 'timeout', 'tenant');
    await ended('interrupted', 'interrupted', 'lease_lapsed');
    await jobs().submit([mail.create({}, { id: 'cancelled' }), mail.create({}, { id: 'queued' })]);
    await jobs().scope('').cancel('cancelled');
    await jobs().submit(mail.create({}, { id: 'succeeded' }));
    const succeeded = (await jobs().store.tryStart({ scope: '', id: 'succeeded' }, 'e'))!;
    await jobs().store.settle([{ ...succeeded, progress: null, outcome: 'succeeded', resultRef: null }]);
  });

  const filters: Array<[filter: DeadLetterFilter, expected: string, counts: object]> = [
    [{}, 'c b a', { attempts_exhausted: 1, timeout: 2 }],
    [{ reasons: ['timeout'] }, 'c b', { timeout: 2 }],
    [{ reasons: [] }, '', {}],
    [{ names: ['mail'] }, 'b a', { attempts_exhausted: 1, timeout: 1 }],
    [{ queues: ['reports'], reasons: ['timeout'] }, 'c', { timeout: 1 }],
    [{ names: ['mail'], queues: ['mails', 'reports'], reasons: ['timeout'] }, 'b', { timeout: 1 }],
    [{ names: [] }, '', {}],
    [{ scope: 'tenant' }, 'c', { timeout: 1 }],
    [{ states: ['interrupted'] }, 'interrupted', { lease_lapsed: 1 }],
    [
      { states: ['cancelled', 'failed'], names: ['mail'] },
      'cancelled b a',
      { attempts_exhausted: 1, timeout: 1, cancel_requested: 1 },
    ],
    [{ states: [] }, '', {}],
    [{ idPrefix: 'c' }, 'c', { timeout: 1 }],
    [{ text: 'x', textIn: ['error'], ids: ['a', 'c', 'queued'] }, 'c a', { attempts_exhausted: 1, timeout: 1 }],
    [{ finishedFrom: new Date('2030-01-01T00:02Z') }, 'c b', { timeout: 2 }],
    [{ finishedBefore: new Date('2030-01-01T00:02Z') }, 'a', { attempts_exhausted: 1 }],
    [{ includeInterrupted: true }, 'interrupted c b a', { attempts_exhausted: 1, timeout: 2, lease_lapsed: 1 }],
    [{ includeInterrupted: true, reasons: ['lease_lapsed'] }, 'interrupted', { lease_lapsed: 1 }],
    [{ reasons: ['lease_lapsed', 'cancel_requested'] }, '', {}],
    [{ includeCancelled: true, reasons: ['cancel_requested'] }, 'cancelled', { cancel_requested: 1 }],
  ];

  test.each(['name', 'queue', 'reason'])('`%s` is refused, and the error names the plural', async field => {
    await expect(letters().purge({ [field]: 'mail' }, { limit: 'all' })).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      message: `Unknown option \`${field}\`. Did you mean \`${field}s\`?`,
    });
    expect((await letters().list()).jobs).toHaveLength(3);
  });

  test.each(filters)('%j selects only the matching dead letters', async (filter, expected, counts) => {
    expect((await letters().list(filter)).jobs.map(({ id }) => id).join(' ')).toBe(expected);
    expect(await letters().count(filter)).toEqual(counts);
    const matched = expected.split(' ').filter(Boolean).length;
    for (const call of [letters().resurrect, letters().purge]) {
      expect(await call(filter, { limit: 10, preview: true })).toEqual({ matched, affected: matched });
    }
    expect((await jobs().admin.counts()).byState).toMatchObject({ failed: 3, interrupted: 1, cancelled: 1, queued: 1 });
    expect(hosts[0]!.log.of('dead_letters_purged')).toEqual([]);
  });

  test('one call requeues a whole failed workflow', async () => {
    const step = (id: string, parent?: string) =>
      mail.create({}, { id, scope: 'flow', ...(parent !== undefined && { after: [{ scope: 'flow', id: parent }] }) });
    await jobs().submit([step('first'), step('second', 'first'), step('third', 'second')]);
    const attempt = (await jobs().store.tryStart({ scope: 'flow', id: 'first' }, 'e'))!;
    await jobs().store.settle([
      { ...attempt, progress: null, outcome: 'failed', failureReason: 'timeout', error: 'x' },
    ]);

    const answer = await letters().resurrect({ scope: 'flow', includeCancelled: true }, { limit: 10 });

    expect(answer).toEqual({ matched: 3, affected: 3 });
    expect((await jobs().scope('flow').counts()).byState).toMatchObject({ queued: 1, awaiting: 2 });
  });

  test('one call requeues a workflow of hundreds whose first job is processed last', async () => {
    const first = mail.create({}, { id: 'first', scope: 'flow' });
    await jobs().submit(first);
    await jobs().submit(Array.from({ length: 300 }, () => mail.create({}, { scope: 'flow', after: [first] })));
    await jobs().scope('flow').cancel('first');

    const answer = await letters().resurrect(
      { scope: 'flow', includeCancelled: true },
      { limit: 'all', children: false },
    );

    expect(answer).toEqual({ matched: 301, affected: 301 });
    expect((await jobs().scope('flow').counts()).byState).toMatchObject({ queued: 1, awaiting: 300 });
  });

  test('the list is paged', async () => {
    const first = await letters().list({}, { limit: 2 });
    const second = await letters().list({}, { limit: 2, cursor: first.next! });

    expect([...first.jobs, ...second.jobs].map(({ id }) => id)).toEqual(['c', 'b', 'a']);
    expect(second.next).toBeNull();
  });

  test('a retry skips jobs without attempts left, a resurrection does not; both record the actor', async () => {
    expect(await letters().retry({}, { limit: 10, preview: true })).toEqual({ matched: 3, affected: 1 });
    expect(await letters().retry({}, { limit: 10, actor: 'ann' })).toEqual({ matched: 3, affected: 1 });
    expect(await jobs().scope('tenant').get('c')).toMatchObject({
      state: 'queued',
      attemptLimit: 10,
      changedBy: 'ann',
    });

    expect(await letters().resurrect({}, { limit: 10, actor: 'bob' })).toEqual({ matched: 2, affected: 2 });
    expect(await jobs().scope('').get('a')).toMatchObject({ state: 'queued', attemptLimit: 2, changedBy: 'bob' });
    expect(await jobs().scope('').get('interrupted')).toMatchObject({ state: 'interrupted' });
  });

  test('no more than the limit are changed, oldest first', async () => {
    expect(await letters().resurrect({}, { limit: 2 })).toEqual({ matched: 2, affected: 2 });

    expect((await letters().list()).jobs.map(({ id }) => id)).toEqual(['c']);
  });

  test('a retry and its preview continue with newer jobs when older ones have no attempts left', async () => {
    await ended('starts-left', 'failed', 'timeout', 'tenant', report);
    await ended('spent', 'failed', 'timeout');
    const call = (preview: boolean) => letters().retry({}, { limit: 2, preview });

    expect(await call(true)).toEqual({ matched: 4, affected: 2 });
    expect(await call(false)).toEqual({ matched: 4, affected: 2 });
    expect((await letters().list()).jobs.map(({ id }) => id)).toEqual(['spent', 'b', 'a']);
    expect(await call(false)).toEqual({ matched: 3, affected: 0 });
  });

  test('a purge continues with older jobs when newer ones have waiting children', async () => {
    await jobs().submit(mail.create({}, { id: 'child', after: [{ scope: '', id: 'interrupted' }] }));

    expect(await letters().purge({ includeInterrupted: true }, { limit: 1 })).toEqual({ matched: 2, affected: 1 });
    expect((await letters().list()).jobs.map(({ id }) => id)).toEqual(['b', 'a']);
  });

  test('a purge deletes the matching jobs and their attempts, and logs the actor', async () => {
    expect(await letters().purge({ reasons: ['timeout'] }, { limit: 10, actor: 'ann' })).toEqual({ matched: 2, affected: 2 });

    expect(await jobs().scope('').get('b')).toBeNull();
    expect(await jobs().scope('').attempts('b')).toEqual([]);
    expect((await jobs().admin.counts()).byState).toMatchObject({ failed: 1, interrupted: 1, cancelled: 1, succeeded: 1 });
    expect(hosts[0]!.log.of('dead_letters_purged')).toMatchObject([{ actor: 'ann', purged: 2 }]);
    expect((await jobs().submit(mail.create({}, { id: 'b' }))).created).toBe(true);
  }); // prettier-ignore

  test('a purge keeps the parents of an awaiting job', async () => {
    await jobs().submit(mail.create({}, { id: 'child', after: [{ scope: '', id: 'interrupted' }] }));

    const filter = { includeInterrupted: true, reasons: ['lease_lapsed'] } as const;
    expect(await letters().purge(filter, { limit: 10 })).toEqual({ matched: 1, affected: 0 });
    expect(await jobs().scope('').get('child')).toMatchObject({ state: 'awaiting' });
  });

  test('dead letters are isolated by scope', async () => {
    const { deadLetters } = jobs().scope('tenant');

    expect((await deadLetters.list()).jobs.map(({ id }) => id)).toEqual(['c']);
    expect(await deadLetters.count({ includeInterrupted: true })).toEqual({ timeout: 1 });
    expect(await deadLetters.purge({ includeInterrupted: true }, { limit: 10 })).toEqual({ matched: 1, affected: 1 });
    expect((await letters().list()).jobs.map(({ id }) => id)).toEqual(['b', 'a']);
    await expect(deadLetters.count({ scope: '' } as never)).rejects.toMatchObject({ option: 'scope' });
  });

  describe('rejected before any SQL', () => {
    test.each([
      ['resons', { resons: ['timeout'] }],
      ['reasons', { reasons: ['time out'] }],
      ['states', { states: ['succeeded'] }],
      ['states', { states: 'failed' }],
      ['includeCancelled', { states: ['failed'], includeCancelled: true }],
      ['text', { text: '' }],
      ['reason', { reason: 'timeout' }],
      ['name', { name: ['mail'] }],
      ['queue', { queue: '' }],
      ['finishedFrom', { finishedFrom: new Date('x') }],
      ['includeInterrupted', { includeInterrupted: 'yes' }],
    ])('a filter with an invalid %s: %j', async (option, filter) => {
      const { list, count, retry, resurrect, purge } = letters();
      const refused = expect.objectContaining({ code: 'INVALID_OPTION', option });

      await expect(list(filter as never)).rejects.toEqual(refused);
      await expect(count(filter as never)).rejects.toEqual(refused);
      for (const call of [retry, resurrect, purge]) {
        await expect(call(filter as never, { limit: 10 })).rejects.toEqual(refused);
      }
    });

    test.each([0, 1001, Number.NaN, undefined])('the limit %p', async limit => {
      for (const call of [letters().retry, letters().resurrect, letters().purge]) {
        await expect(call({}, { limit } as never)).rejects.toMatchObject({ option: 'limit' });
      }
    });

    test('every call inside a transaction', async () => {
      const { list, count, retry, resurrect, purge } = letters();
      const calls = [list, count, retry, resurrect, purge, jobs().scope('').deadLetters.list];

      await hosts[0]!.orm.em.fork().transactional(async () => {
        for (const call of calls) await expect(call({}, { limit: 1 })).rejects.toBeInstanceOf(AmbientTransactionError);
      });
    });
  });

  test('a repair from another definition or version is rejected by name', async () => {
    const { resurrect } = jobs().scope('');
    const newer = defineJob<object>()({ name: 'mail', version: '2' });

    await expect(resurrect('a', { repaired: report.create({}) })).rejects.toMatchObject({ code: 'REPAIR_MISMATCH' });
    await expect(resurrect('a', { repaired: newer.create({}) })).rejects.toMatchObject({
      code: 'REPAIR_MISMATCH',
      stored: { name: 'mail', version: '1' },
      repaired: { name: 'mail', version: '2' },
    });
    expect(await jobs().scope('').get('a')).toMatchObject({ state: 'failed' });
  });

  async function ended(
    id: string,
    outcome: 'failed' | 'interrupted',
    failureReason: FailureReason,
    scope = '',
    definition = id === 'c' ? report : mail,
  ) {
    clock.advance(60_000);
    await jobs().submit(definition.create({}, { id, scope }));
    const attempt = (await jobs().store.tryStart({ scope, id }, 'e'))!;
    await jobs().store.settle([{ ...attempt, progress: null, outcome, failureReason, error: 'x' }]);
  }
});
