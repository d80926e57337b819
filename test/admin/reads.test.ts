import { beforeEach, describe, expect, test } from '@jest/globals';
import type { Attempt } from '../../src/core/contracts/attempt.ts';
import { cursorOf } from '../../src/admin/cursor.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { JobFilter } from '../../src/core/contracts/job-queries.ts';
import { WaitTimeoutError } from '../../src/admin/jobs/wait.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { Jobs } from '../../src/jobs.ts';
import { createOrm, dropOrm, forEachDriver } from '../support/orm.ts';
import { useSeveral } from '../faults/processes/support/several.ts';

const mail = defineJob<object>()({ name: 'mail', queue: 'mails' });
const report = defineJob<object>()({ name: 'report', queue: 'reports' });

forEachDriver(driver => {
  const { hosts, clock } = useSeveral(driver, 1);
  const jobs = () => hosts[0]!.jobs;
  const minute = 60_000;
  beforeEach(() => jobs().store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} }));

  describe('a list', () => {
    const filters: Array<[filter: JobFilter, expected: string]> = [
      [{}, 'f c b a'],
      [{ scope: '' }, 'f b a'],
      [{ scope: 'tenant' }, 'c'],
      [{ scope: 'Tenant' }, ''],
      [{ states: ['queued'] }, 'c b a'],
      [{ states: ['queued', 'failed'] }, 'f c b a'],
      [{ states: [] }, ''],
      [{ queues: ['reports'] }, 'b'],
      [{ names: ['mail'] }, 'f c a'],
      [{ names: ['mail', 'report'], queues: ['other'] }, 'c'],
      [{ reasons: ['handler_error'] }, 'f'],
      [{ recurringId: 'x' }, ''],
      [{ createdFrom: new Date('2030-01-01T00:01Z') }, 'f c b'],
      [{ createdBefore: new Date('2030-01-01T00:01Z') }, 'a'],
      [{ createdFrom: new Date('2030-01-01T00:01Z'), createdBefore: new Date('2030-01-01T00:02Z') }, 'b'],
    ];

    test.each(filters)('filtered by %j has the matching jobs, newest first', async (filter, expected) => {
      await jobs().submit(mail.create({}, { id: 'a' }));
      clock.advance(minute);
      await jobs().submit(report.create({}, { id: 'b' }));
      clock.advance(minute);
      await jobs().submit(mail.create({}, { id: 'c', scope: 'tenant', queue: 'other' }));
      clock.advance(minute);
      await jobs().submit(mail.create({}, { id: 'f' }));
      await fail((await jobs().store.tryStart({ scope: '', id: 'f' }, 'e'))!);

      expect((await jobs().admin.list(filter)).jobs.map(({ id }) => id).join(' ')).toBe(expected);
      expect((await jobs().admin.counts(filter)).total).toBe(expected.split(' ').filter(Boolean).length);
    });

    test('returns each job once across pages, with equal creation times and concurrent inserts', async () => {
      await jobs().submit(
        Array.from({ length: 25 }, (_, n) => mail.create({}, { id: `j${n}`, scope: n % 2 ? 'x' : '' })),
      );
      await hosts[0]!.orm.em.fork().execute('update durable_job set created_at = 1000000');
      const seen: string[] = [];

      for (let cursor: string | null | undefined; cursor !== null;) {
        const page = await jobs().admin.list({}, { limit: 4, ...(cursor && { cursor }) });
        seen.push(...page.jobs.map(({ scope, id }) => `${scope}/${id}`));
        cursor = page.next;
        await jobs().submit(mail.create({}));
      }

      expect(seen).toHaveLength(25);
      expect(new Set(seen).size).toBe(25);
    });

    test('ends without a next cursor, even if the last page is full', async () => {
      await jobs().submit([mail.create({}), mail.create({})]);

      expect(await jobs().admin.list({}, { limit: 2 })).toMatchObject({ next: null });
      expect(await jobs().admin.list({ scope: 'nobody' })).toEqual({ jobs: [], next: null, searchedTo: null });
    });

    test('has the first line of each error as a separate field, as do the attempts', async () => {
      await jobs().submit([mail.create({}, { id: 'fine' }), mail.create({}, { id: 'broken' })]);
      const attempt = (await jobs().store.tryStart({ scope: '', id: 'broken' }, 'e'))!;
      const error = 'TypeError: no amount\n    at charge (shop.js:1:2)';
      const outcome = { outcome: 'failed', failureReason: 'permanent_error', error } as const;
      await jobs().store.settle([{ ...attempt, progress: null, ...outcome }]);

      const messages = (await jobs().admin.list()).jobs.map(job => [job.id, job.lastErrorMessage]);

      expect(messages.sort()).toEqual([['broken', 'TypeError: no amount'], ['fine', null]]);
      expect(await jobs().attempts('broken')).toMatchObject([{ error, errorMessage: 'TypeError: no amount' }]);
    }); // prettier-ignore

    test('of one scope never crosses it, whatever the cursor says', async () => {
      await jobs().submit([mail.create({}, { id: 'a', scope: 'a' }), mail.create({}, { id: 'b', scope: 'b' })]);
      const cursor = cursorOf({ createdAt: Number.MAX_SAFE_INTEGER, scope: 'b', id: 'zzz' });

      expect((await jobs().scope('a').list({}, { cursor })).jobs.map(({ id }) => id)).toEqual(['a']);
      expect(await jobs().scope('a').counts()).toMatchObject({ total: 1 });
    });

    const broken = ['', 'x', '!!', 'bnVsbA', Buffer.from('[1,2,3]').toString('base64url'), Buffer.from('[1.5,"","a"]').toString('base64url'), Buffer.from('[1,"","a",1]').toString('base64url'), Buffer.from('{"createdAt":1}').toString('base64url'), "' or 1=1 --"]; // prettier-ignore
    test.each(broken)('rejects the cursor %p', async cursor => {
      await expect(jobs().admin.list({}, { cursor })).rejects.toMatchObject({
        code: 'INVALID_OPTION',
        option: 'cursor',
      });
    });

    test('rejects cursors that no database could compare', async () => {
      for (const position of [
        { createdAt: 1, scope: '\ud800', id: 'a' },
        { createdAt: 1, scope: '', id: 'a\u0000' },
      ]) {
        await expect(jobs().admin.list({}, { cursor: cursorOf(position) })).rejects.toMatchObject({ option: 'cursor' });
      }
    });

    test.each([0, -1, 1.5, 201, Number.NaN])('rejects the limit %p', async limit => {
      await expect(jobs().admin.list({}, { limit })).rejects.toMatchObject({ option: 'limit' });
    });

    test.each([{ state: ['queued'] }, { states: 'queued' }, { createdFrom: new Date('x') }, { scope: 'a\u0000' }])('rejects the filter %j', async filter => {
      await expect(jobs().admin.list(filter as never)).rejects.toMatchObject({ name: expect.stringMatching(/Invalid/) });
      await expect(jobs().admin.counts(filter as never)).rejects.toThrow();
      await expect(jobs().admin.cancelAll(filter as never, { limit: 1 })).rejects.toThrow();
    }); // prettier-ignore
  });

  test('counts include every state, even those with no jobs', async () => {
    await jobs().submit([mail.create({}), mail.create({}), report.create({})]);

    expect(await jobs().admin.counts()).toEqual({
      total: 3,
      byState: { awaiting: 0, queued: 3, running: 0, succeeded: 0, failed: 0, cancelled: 0, interrupted: 0 },
      details: [
        { queue: 'mails', name: 'mail', version: '1', state: 'queued', count: 2 },
        { queue: 'reports', name: 'report', version: '1', state: 'queued', count: 1 },
      ],
    });
  });

  test("queue controls return the queue's counts, which are zero for a misspelt name", async () => {
    await jobs().submit([mail.create({}), mail.create({}, { delay: '1h' }), report.create({})]);
    const { queues } = jobs();

    expect(await queues.pause('mails')).toEqual({ awaiting: 0, queued: 2, running: 0 });
    expect(await queues.limit('reports', 2)).toEqual({ awaiting: 0, queued: 1, running: 0 });
    expect(await queues.resume('mial')).toEqual({ awaiting: 0, queued: 0, running: 0 });
  });

  test('a queue is paused even if counting its jobs for the result fails', async () => {
    await jobs().submit(mail.create({}));
    const connection = hosts[0]!.orm.em.getConnection('write');
    await connection.execute('alter table durable_job rename to durable_job_away');

    try {
      await expect(jobs().queues.pause('mails')).rejects.toThrow();
    } finally {
      await connection.execute('alter table durable_job_away rename to durable_job');
    }

    expect(await jobs().queues.list()).toMatchObject([{ name: 'mails', isPaused: true }]);
    expect(await jobs().queues.pause('mails')).toEqual({ awaiting: 0, queued: 1, running: 0 });
  });

  test('lag is measured from the due time: future jobs neither count nor hide late ones', async () => {
    const soon = new Date('2030-01-01T00:10Z');
    await jobs().submit([mail.create({}, { id: 'soon', notBefore: soon }), report.create({})]);
    await jobs().queues.limit('reports', 2);
    await jobs().queues.pause('reports');
    clock.advance(5 * minute);
    expect(await jobs().admin.lag()).toEqual([
      { queue: 'reports', due: 1, lagMs: 5 * minute, isPaused: true, maxRunning: 2 },
    ]);

    clock.advance(7 * minute);
    expect((await jobs().admin.lag()).map(({ queue, lagMs }) => [queue, lagMs])).toEqual([['reports', 12 * minute], ['mails', 2 * minute]]); // prettier-ignore
  });

  test('executors are listed with what they serve and run; stopped ones only on request', async () => {
    const executor = jobs().executor({ handlers: [jobs().handler(mail, () => {})], queues: ['mails'], concurrency: 2, name: 'worker' }); // prettier-ignore
    await executor.start();
    const [running] = (await jobs().admin.executors()).filter(({ name }) => name === 'worker');
    await executor.stop();

    expect(running).toMatchObject({ state: 'active', definitions: [{ name: 'mail', version: '1' }], queues: ['mails'], concurrency: 2, running: 0 }); // prettier-ignore
    expect(running!.leaseUntil).toBeInstanceOf(Date);
    expect((await jobs().admin.executors()).map(({ name }) => name)).toEqual(['e']);
    expect((await jobs().admin.executors({ all: true })).find(({ name }) => name === 'worker')!.state).toBe('stopped');
  });

  test('unknown() lists jobs whose definition or queue no active executor serves', async () => {
    await jobs().store.retire('e');
    const metadata = { definitions: [{ name: 'mail', version: '1' }], queues: ['mails'], concurrency: 1 };
    await jobs().store.register({ id: 'one', name: 'one', host: 'h', leaseUntil: null, metadata });
    await jobs().submit([
      mail.create({}),
      mail.create({}, { queue: 'elsewhere' }),
      report.create({}),
      report.create({}),
    ]);

    expect(await jobs().admin.unknown()).toEqual([
      { queue: 'elsewhere', name: 'mail', version: '1', queued: 1 },
      { queue: 'reports', name: 'report', version: '1', queued: 2 },
    ]);
    await jobs().store.retire('one');
    expect(await jobs().admin.unknown()).toHaveLength(3);
  });

  describe('in bulk', () => {
    test('a preview changes nothing, and the call changes at most `limit` jobs, newest first', async () => {
      await jobs().submit(['a', 'b', 'c'].map(id => mail.create({}, { id })));
      await jobs().submit(report.create({}, { id: 'other' }));

      expect(await jobs().admin.cancelAll({ names: ['mail'] }, { limit: 2, preview: true })).toEqual({ matched: 2, affected: 2 });
      expect((await jobs().admin.counts()).byState.queued).toBe(4);
      expect(await jobs().admin.cancelAll({ names: ['mail'] }, { limit: 2, reason: 'enough', actor: 'ann' })).toEqual({ matched: 2, affected: 2 });
      expect(await jobs().scope('').get('a')).toMatchObject({ state: 'queued' });
      expect(await jobs().scope('').get('c')).toMatchObject({ state: 'cancelled', cancelReason: 'enough', changedBy: 'ann' });
    }); // prettier-ignore

    test('a cancel reaches running jobs, and counts finished ones as not matched', async () => {
      await jobs().submit(['a', 'b'].map(id => mail.create({}, { id })));
      await jobs().store.tryStart({ scope: '', id: 'a' }, 'e');
      await fail((await jobs().store.tryStart({ scope: '', id: 'b' }, 'e'))!);

      expect(await jobs().admin.cancelAll({}, { limit: 10 })).toEqual({ matched: 1, affected: 1 });
      expect(await jobs().scope('').get('a')).toMatchObject({ state: 'running', cancelRequestedAt: expect.any(Date) });
    });

    test('a repeated cancel continues with older jobs while newer ones still run, until none is left', async () => {
      await jobs().submit(['a', 'b', 'c'].map(id => mail.create({}, { id })));
      await jobs().store.tryStart({ scope: '', id: 'c' }, 'e');
      const affected = async () => (await jobs().admin.cancelAll({}, { limit: 1 })).affected;

      expect([await affected(), await affected(), await affected(), await affected()]).toEqual([1, 1, 1, 0]);
    });

    test('a cancel without a limit continues until all jobs are cancelled, and reports progress', async () => {
      await jobs().submit(Array.from({ length: 600 }, () => mail.create({})));
      const told: object[] = [];
      const onProgress = (soFar: object) => void told.push(soFar);

      expect(await jobs().admin.cancelAll({}, { limit: 'all', onProgress })).toEqual({ matched: 600, affected: 600 });

      expect((await jobs().admin.counts()).byState).toMatchObject({ queued: 0, cancelled: 600 });
      expect(told).toEqual([250, 500, 600].map(count => ({ matched: count, affected: count })));
    });

    test('a cancel stops when `onProgress` throws, and cancelled jobs stay cancelled', async () => {
      await jobs().submit(Array.from({ length: 300 }, () => mail.create({})));
      const enough = new Error('enough');

      const cancel = jobs().admin.cancelAll({}, { limit: 'all', onProgress: () => { throw enough; } }); // prettier-ignore

      await expect(cancel).rejects.toBe(enough);
      expect((await jobs().admin.counts()).byState).toMatchObject({ queued: 50, cancelled: 250 });
    });

    test.each([0, 1001, Number.NaN, undefined, 'everything'])('the limit %p is rejected', async limit => {
      await expect(jobs().admin.cancelAll({}, { limit } as never)).rejects.toMatchObject({ option: 'limit' });
    });
  });

  describe('wait()', () => {
    test('resolves with the job when it finishes, or if it already has', async () => {
      await jobs().submit(mail.create({}, { id: 'a' }));
      const waiting = jobs().scope('').wait('a', { timeout: '50s' });
      await jobs().scope('').cancel('a');

      expect(await waiting).toMatchObject({ id: 'a', state: 'cancelled' });
    });

    test("rejects with the job's last state, or with an error that it does not exist", async () => {
      await jobs().submit(mail.create({}, { id: 'a' }));

      await expect(jobs().scope('').wait('a', { timeout: 30 })).rejects.toEqual(expect.objectContaining({ code: 'WAIT_TIMEOUT', state: 'queued' })); // prettier-ignore
      await expect(jobs().scope('').wait('none', { timeout: 30 })).rejects.toBeInstanceOf(WaitTimeoutError);
    });
  });

  test('admin reads never select the payload', async () => {
    const statements: string[] = [];
    const orm = await createOrm(driver, jobEntities, { debug: ['query'], colors: false, logger: text => void statements.push(text) });
    const other = new Jobs({ orm });
    await other.submit(mail.create({ secret: 1 }, { id: 'a' }));
    statements.length = 0;
    const columns = new Set<string>();
    const connection = orm.em.getConnection('write');
    const execute = connection.execute.bind(connection) as (...args: unknown[]) => Promise<unknown>;
    Object.assign(connection, {
      execute: async (...args: unknown[]) => {
        const rows = await execute(...args);
        if (Array.isArray(rows)) rows.flatMap(row => Object.keys(row)).forEach(column => columns.add(column));
        return rows;
      },
    });

    await other.admin.list();
    await other.admin.counts();
    await other.admin.lag();
    await other.admin.executors({ all: true });
    await other.admin.unknown();
    await other.admin.lanes();
    await other.admin.count({ names: ['mail'] });
    await other.scope('').whyWaiting('a');
    await other.scope('').get('a');
    await other.scope('').attempts('a');
    await other.scope('').list();
    await other.deadLetters.list();
    await other.deadLetters.count();
    const { jobs: listed } = await other.admin.list();

    await dropOrm(orm);
    expect(statements.length).toBeGreaterThan(8);
    expect(statements.filter(text => /payload(?!_override is not null)/.test(text))).toEqual([]);
    expect([...columns]).toContain('is_repaired');
    expect([...columns].filter(column => column.startsWith('payload'))).toEqual([]);
    expect(Object.keys(listed[0]!)).not.toContain('payload');
  }); // prettier-ignore

  async function fail(attempt: Attempt): Promise<void> {
    await jobs().store.settle([{ ...attempt, progress: null, outcome: 'failed', failureReason: 'handler_error', error: 'x' }]); // prettier-ignore
  }
});
