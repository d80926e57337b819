import { beforeEach, describe, expect, test } from '@jest/globals';
import { failJob } from '../dashboard/support/failed-job.ts';
import { aSubmission, useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const operator = new Operator(on);
const confirmed = ['--yes', '--database', 'shop'];
const day = 86_400_000;

async function listed(...args: string[]): Promise<string> {
  const { jobs } = JSON.parse((await operator.types(...args, '--json')).out) as { jobs: Array<{ id: string }> };
  return jobs
    .map(({ id }) => id)
    .sort()
    .join(' ');
}

describe('ids', () => {
  const uuid = '0b0e5f5e-aaaa-4bbb-8ccc-dddddddddddd';
  const upper = uuid.toUpperCase();

  test('an id is found with spaces around it, and a UUID in upper case', async () => {
    await on.jobs.submit([aSubmission({ id: uuid }), aSubmission({ id: 'order-1' })]);

    expect(await operator.types('show', ' order-1\r')).toMatchObject({ code: 0 });
    expect(await operator.types('show', 'ORDER-1')).toMatchObject({ code: 1 });
    expect(await listed('find', ` ${upper} `)).toBe(uuid);
    expect(await operator.types('cancel', upper)).toMatchObject({ code: 0, out: `shop\n✓ ${uuid} is cancelled\n` });
  });

  test('a UUID that is stored in upper case is another job', async () => {
    await on.jobs.submit([aSubmission({ id: uuid }), aSubmission({ id: upper })]);

    await operator.types('cancel', upper);

    expect(await listed('list', '--state', 'cancelled')).toBe(upper);
  });
});

describe('filters', () => {
  beforeEach(async () => {
    await failJob(on, aSubmission({ id: 'old' }));
    await on.jobs.submit(aSubmission({ id: 'old-queued' }));
    on.clock.advance(8 * day);
    await failJob(on, aSubmission({ id: 'new' }), { outcome: 'interrupted' });
    await failJob(on, aSubmission({ id: 'newer' }));
    await on.jobs.submit(aSubmission({ id: 'new-queued' }));
  });

  test('states may be in upper case, with spaces after commas', async () => {
    expect(await listed('list', '--state', 'FAILED, Interrupted', '--since', '2 hours')).toBe('new newer');
  });

  test('--before changes only the jobs that finished, or were created, before then', async () => {
    const { out } = await operator.types('purge', '--before', '7d', ...confirmed);
    await operator.types('cancel', '--before', '1w', ...confirmed);

    expect(out).toContain('1 failed job, finished before');
    expect(await listed('list', '--state', 'failed')).toBe('newer');
    expect(await listed('list', '--state', 'cancelled')).toBe('old-queued');
  });
});

describe('failure groups', () => {
  let filter: string[];

  beforeEach(async () => {
    for (const [id, status] of Object.entries({ a: 503, b: 404, c: 503 })) {
      await failJob(on, aSubmission({ id }), { error: `Error: HTTP ${status}` });
    }
    filter = /HTTP 503 +→ list (.*)/
      .exec((await operator.types('status')).out)![1]!
      .trim()
      .split(' ');
  });

  test('status tells the groups of one job apart, and its command lists one of them', async () => {
    expect(filter).toEqual(['--state', 'failed', '--group', expect.stringMatching(/^[0-9a-f]{8}$/)]);
    expect(await listed('list', ...filter)).toBe('a c');
  });

  test.each([
    ['retry', '--attempts=remaining'],
    ['retry', '--attempts=new'],
    ['mark-succeeded'],
    ['purge'],
    ['purge', '--scope', ''],
  ])('%s changes only the group (%#)', async (...command: string[]) => {
    expect(await operator.types(...command, ...filter, ...confirmed)).toMatchObject({ code: 0, err: '' });

    expect(await listed('list', '--state', 'failed')).toBe('b');
  });

  test('a group is combined with the other filters', async () => {
    on.clock.advance(day);
    await failJob(on, aSubmission({ id: 'd' }), { error: 'Error: HTTP 503' });

    await operator.types('purge', ...filter, '--before', '1h', ...confirmed);

    expect(await listed('list')).toBe('b d');
  });

  test('an unknown group, or a group with an id, changes nothing', async () => {
    expect(await operator.types('purge', '--group', 'ffffffff', ...confirmed)).toMatchObject({ code: 1 });
    expect(await operator.types('purge', '--group', '', ...confirmed)).toMatchObject({ code: 1 });
    expect(await operator.types('purge', 'b', ...filter.slice(2), ...confirmed)).toMatchObject({ code: 2 });

    expect(await listed('list')).toBe('a b c');
  });
});

describe('queues', () => {
  beforeEach(async () => {
    await on.orm.em.fork().execute('delete from durable_job_queue');
    const metadata = { definitions: [], queues: ['embedding', 'ocr'], concurrency: 1 };
    await on.store.register({ id: 'idle', name: 'idle', host: 'alpha', leaseUntil: null, metadata });
  });

  test('the idle queues of executors are listed, and suggested for a typo', async () => {
    expect((await operator.types('pause', 'Embedding')).err).toContain('Did you mean embedding?');
    expect((await operator.types('pause', 'Embeding')).err).toContain('Did you mean embedding?');
    expect((await operator.types('pause', 'OCR')).err).toContain('Did you mean ocr?');
    expect((await operator.types('pause', 'ocr')).err).toBe('');
  });

  test('a misspelt queue is gone once it is resumed', async () => {
    await operator.types('pause', 'Embedding');
    await operator.types('resume', 'Embedding');

    expect((await operator.types('status')).out).not.toContain('Embedding');
    expect(JSON.parse((await operator.types('queues', '--json')).out)).toMatchObject({
      queues: [{ queue: 'embedding' }, { queue: 'ocr' }],
    });
  });
});

test('reschedule moves a waiting job, and reports the others', async () => {
  await on.jobs.submit(aSubmission({ id: 'a' }));
  await failJob(on, aSubmission({ id: 'b' }));

  expect(await operator.types('reschedule', 'a', '--at', '1 day')).toMatchObject({ code: 0 });
  expect(await operator.types('reschedule', 'b', '--at', '1d')).toMatchObject({
    code: 1,
    out: 'shop\n✗ b is running or has finished\n',
  });
  expect(await operator.types('reschedule', 'a')).toMatchObject({ code: 2 });
  expect(await operator.types('reschedule', 'a', '--at', 'soon')).toMatchObject({ code: 2 });

  expect((await on.jobs.get('a'))!.nextRunAt).toEqual(new Date(on.clock.now() / 1000 + day));
});

describe('spaces in --metadata', () => {
  beforeEach(() => on.jobs.submit(aSubmission({ id: 'plain', metadata: { orderId: '77' } })));

  test.each(['orderId = 77', 'orderId=77\r'])('list ignores those of %j, and says so', async label => {
    expect(await listed('list', '--metadata', label)).toBe('plain');
    expect((await operator.types('list', '--metadata', label)).err).toContain('read as "orderId=77"');
  });

  test('list keeps them if any job has them', async () => {
    await on.jobs.submit(aSubmission({ id: 'padded', queue: 'other', metadata: { orderId: ' 77' } }));

    expect(await listed('list', '--metadata', 'orderId= 77')).toBe('padded');
    expect(await listed('list', '--metadata', 'orderId= 77', '--queue', 'default')).toBe('');
  });

  test('list drops no entry whose key differs from another only by them', async () => {
    expect(await listed('list', '--metadata', 'orderId =78', '--metadata', 'orderId=77')).toBe('');
  });

  test('a change keeps them, and says so', async () => {
    const { err } = await operator.types('cancel', '--metadata', 'orderId = 77', ...confirmed);

    expect(err).toContain('is matched with its spaces');
    expect(await listed('list', '--state', 'queued')).toBe('plain');
  });
});

test.each(['list --since 5M', 'limits set shop --rate 40/M'])('%s says that M is ambiguous', async line => {
  expect(await operator.types(...line.split(' '))).toMatchObject({
    code: 2,
    err: expect.stringContaining('`M` is ambiguous'),
  });
});

test('recurring says how a stored ambiguous schedule is read', async () => {
  await on.jobs.recurring.upsert('close', { cron: '@daily', job: aSubmission() });
  await on.orm.em.fork().execute("update durable_recurring_job set time_zone = 'BST'");

  expect((await operator.types('recurring')).err).toContain("close: The time zone 'BST' is read as Asia/Dhaka");
});
