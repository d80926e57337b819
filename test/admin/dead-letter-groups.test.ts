import { beforeEach, expect, test } from '@jest/globals';
import { decodeArray, encodeArray } from '../../src/core/input/encoded-array.ts';
import { errorPattern } from '../../src/core/input/error-pattern.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { FailureReason } from '../../src/core/job/states.ts';
import { forEachDriver } from '../support/orm.ts';
import { useSeveral } from '../faults/processes/support/several.ts';

test.each([
  ['connect ECONNREFUSED 10.0.0.7:5432', 'connect ECONNREFUSED …'],
  ['No row 7 in "orders"', 'No row … in "orders"'],
  ['order-77:charge failed', 'order-…:charge failed'],
  ['no card card_9sXk2pQ8 for 0b0e5f5e-aaaa-4bbb-8ccc-dddddddddddd', 'no card card_… for …'],
  ['S3Error: amount is undefined', 'S…Error: amount is undefined'],
  ['Überweisung 12,50 € · 2030-01-01T00:00:00.000Z', 'Überweisung … € · …'],
  ['HTTP 503 for order 503', 'HTTP 503 for order …'],
  ['HTTP/1.1 404 Not Found', 'HTTP/… 404 Not Found'],
  ['Request 12 failed with status code 401.', 'Request … failed with status code 401.'],
  ['{"statusCode": 429}', '{"statusCode": 429}'],
  ['status 5031, HTTP 192.168.0.1, status 777', 'status …, HTTP …, status …'],
  ['API answered 401 for order 401', 'API answered 401 for order …'],
  ['Error: 429 Too Many Requests', 'Error: 429 Too Many Requests'],
  ['Declined 51.00 EUR with code 51 after 96 ms', 'Declined … EUR with code 51 after … ms'],
  ['{"errorCode":"05","errno":-111} SQLSTATE[40P01]', '{"errorCode":"05","errno":-111} SQLSTATE[40P01]'],
  ['returned 404 rows, failed with 500.00 EUR', 'returned … rows, failed with … EUR'],
  ['wrong code 483920, zip code 90210, barcode 17', 'wrong code …, zip code …, barcode …'],
  ['HTTP code 401, SMTP code 421, gRPC code 14', 'HTTP code 401, SMTP code 421, gRPC code 14'],
  ['Request failed with 401, upload 7 failed (413)', 'Request failed with 401, upload … failed (413)'],
  ['Payment failed with 450 CHF', 'Payment failed with … CHF'],
  ['', ''],
  ['x'.repeat(400), 'x'.repeat(300)],
])('the error %j has the pattern %j', (message, pattern) => {
  expect(errorPattern(message)).toBe(pattern);
});

const charge = defineJob<object>()({ name: 'card.charge', maxAttempts: 1 });

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 1);
  const jobs = () => hosts[0]!.jobs;
  const letters = () => jobs().deadLetters;
  const leftOver = async () => (await letters().list()).jobs.map(({ id }) => id).join(' ');

  async function fail(id: string, error: string, scope = '', failureReason: FailureReason = 'attempts_exhausted') {
    clock.advance(1000);
    await jobs().submit(charge.create({}, { id, scope }));
    const attempt = (await jobs().store.tryStart({ scope, id }, 'e'))!;
    await jobs().store.settle([{ ...attempt, progress: null, outcome: 'failed', failureReason, error }]);
  }

  beforeEach(async () => {
    await jobs().store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} });
    await fail('a', 'Error: no card 17\n    at charge.ts:5');
    await fail('b', 'Error: refused');
    await fail('c', 'Error: no card 4', 'acme');
    await fail('d', 'Error: no card 4', '', 'timeout');
  });

  test('dead letters are grouped by definition, reason and error', async () => {
    const { groups, searchedTo } = await letters().groups();

    const { id: _, ...noCard } = groups[0]!;
    expect(noCard).toEqual({
      name: 'card.charge',
      version: '1',
      state: 'failed',
      reason: 'attempts_exhausted',
      pattern: 'Error: no card …',
      count: 2,
      last: new Date('2030-01-01T00:00:03Z'),
      examples: [
        { scope: 'acme', id: 'c' },
        { scope: '', id: 'a' },
      ],
    });
    expect(groups.slice(1).map(({ reason, pattern }) => [reason, pattern])).toEqual([
      ['timeout', 'Error: no card …'],
      ['attempts_exhausted', 'Error: refused'],
    ]);
    expect(searchedTo).toBeNull();
  });

  test.each([
    ['a long line', `Error: ${'no card 😀 '.repeat(60)}`],
    ['a line as long as the compared prefix', `${'x'.repeat(299)}\r\n    at charge.ts:5`],
  ])('a group lists its jobs, although its pattern covers only part of their errors: %s', async (_, error) => {
    await fail('e', error);
    await fail('f', error);

    const { groups } = await letters().groups({ newest: 2 });

    expect(groups).toMatchObject([{ count: 2 }]);
    expect((await letters().list({ group: groups[0]!.id })).jobs.map(({ id }) => id)).toEqual(['f', 'e']);
  });

  test('groups cover only the newest dead letters that match the filter', async () => {
    expect(await letters().groups({ newest: 2 })).toMatchObject({
      groups: [{ examples: [{ id: 'd' }] }, { examples: [{ id: 'c' }] }],
      searchedTo: new Date('2030-01-01T00:00:03Z'),
    });
    expect((await letters().groups({ reasons: ['timeout'] })).groups).toHaveLength(1);
    expect((await jobs().scope('acme').deadLetters.groups()).groups).toMatchObject([{ count: 1 }]);
  });

  test('an action on a group affects only its jobs, not those that failed since', async () => {
    const group = (await letters().groups()).groups[0]!.id;
    await fail('later', 'Error: no card 9');

    expect((await letters().list({ group })).jobs.map(({ id }) => id)).toEqual(['c', 'a']);
    expect((await letters().list({ group }, { order: 'ended' })).jobs.map(({ id }) => id)).toEqual(['c', 'a']);
    expect(await letters().resurrect({ group }, { limit: 1, preview: true })).toEqual({ matched: 1, affected: 1 });
    expect(await letters().resurrect({ group, scope: 'acme' }, { limit: 10 })).toEqual({ matched: 1, affected: 1 });
    expect(await leftOver()).toBe('later d b a');
    expect(await letters().purge({ group }, { limit: 'all' })).toEqual({ matched: 1, affected: 1 });
    expect(await leftOver()).toBe('later d b');
    expect(await letters().retry({ group }, { limit: 10 })).toEqual({ matched: 0, affected: 0 });
  });

  test('the audit trail records the class of a group’s error, and not its text', async () => {
    const group = (await letters().groups()).groups[0]!.id;

    await letters().purge({ group }, { limit: 10, actor: 'ann' });

    const { entries } = await jobs().admin.audit();
    expect(entries.at(-1)!.details).toMatchObject({ filter: { names: ['card.charge'], error: 'Error' } });
  });

  test('a job that was requeued and failed again no longer belongs to the earlier group', async () => {
    const group = (await letters().groups()).groups[0]!.id;
    await jobs().scope('acme').resurrect('c');
    clock.advance(1000);
    const attempt = (await jobs().store.tryStart({ scope: 'acme', id: 'c' }, 'e'))!;
    await jobs().store.settle([{ ...attempt, progress: null, outcome: 'failed', failureReason: 'attempts_exhausted', error: 'Error: no card 4' }]); // prettier-ignore

    expect(await letters().purge({ group }, { limit: 10 })).toEqual({ matched: 1, affected: 1 });
    expect(await leftOver()).toBe('d c b');
  });

  test("a filter that overlaps the group's own conditions is rejected, as is an invalid group id", async () => {
    const group = (await letters().groups()).groups[0]!.id;
    const refused = (option: string) => expect.objectContaining({ code: 'INVALID_OPTION', option });

    await expect(letters().purge({ group, names: ['x'] }, { limit: 1 })).rejects.toEqual(refused('names'));
    await expect(letters().count({ group } as never)).rejects.toEqual(refused('group'));
    await expect(letters().groups({ newest: 0 })).rejects.toEqual(refused('newest'));
    const forged = Buffer.from(JSON.stringify(['[]', 1])).toString('base64url');
    const ofRelease16 = encodeArray([2, ...decodeArray(group).slice(1)]);
    for (const wrong of ['', 'x', 5, forged, ofRelease16]) {
      await expect(letters().purge({ group: wrong as string }, { limit: 1 })).rejects.toEqual(refused('group'));
    }
  });
});
