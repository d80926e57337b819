import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import {
  defineJob,
  defineWorkflow,
  Jobs,
  PermanentError,
  transactionalBatch,
  type JobFailure,
} from '../../../src/index.ts';
import { Operator } from '../../cli/support/operator.ts';
import { textOf, Visitor } from '../../dashboard/support/visitor.ts';
import { Log } from '../../executor/support/log.ts';
import { useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { aJob, forEachStore, type Keyed, type KeyedDefinition } from './keyed-queue.ts';

const limit = { key: ({ key }: Keyed) => key, ordered: true };
const options = { name: 'post', maxAttempts: 1, limit };
const post = defineJob<Keyed>()(options);
const outage = () => Promise.reject(new Error('ECONNREFUSED'));
const decline = () => Promise.reject(new PermanentError('declined'));

forEachStore(queue => {
  /** Runs all due jobs, and `first` for the job `a1`. Returns the ids of the others. */
  async function run(first: (job: never) => unknown, definition: object = post): Promise<string[]> {
    const ran: string[] = [];
    const handler = queue.jobs.handler(definition as KeyedDefinition, async job =>
      job.id === 'a1' ? (first(job as never) as never) : void ran.push(job.id),
    );
    await queue.jobs.executor({ handlers: [handler] }).runUntilIdle();

    return ran;
  }
  const enqueue = (ids: string, definition: object = post) => queue.submit(definition as KeyedDefinition, ids);
  const stateOf = async (id: string) => (await queue.jobs.get(id))?.state;

  test.each<[string, object, (job: never) => unknown, string]>([
    ['runs out of attempts', {}, outage, 'attempts_exhausted'],
    ['has no retries', { retry: false }, outage, 'handler_error'],
    [
      'outlasts its retry lifetime',
      { maxAttempts: 9, retry: { base: '1h', cap: '1h', lifetime: '1s' } },
      outage,
      'retry_lifetime_expired',
    ],
    [
      'times out',
      { timeout: 10 },
      ({ signal }: { signal: AbortSignal }) => new Promise((_, reject) => signal.addEventListener('abort', reject)),
      'timeout',
    ],
    ['returns an invalid result', {}, () => 'x'.repeat(5000), 'result_invalid'],
    ['is refused by the library', {}, () => (function* () {})(), 'permanent_error'],
    ['creates an invalid job', {}, () => post.create({ key: '' }), 'permanent_error'],
  ])('a job that %s holds its key, and no other', async (_, given, handler, failureReason) => {
    const definition = defineJob<Keyed>()({ ...options, ...given });
    await enqueue('a1 a2 b1', definition);

    expect(await run(handler, definition)).toEqual(['b1']);
    expect(await queue.jobs.get('a1')).toMatchObject({ state: 'interrupted', failureReason, failureCount: 1 });
    expect(await queue.jobs.attempts('a1')).toMatchObject([{ state: 'failed', failureReason }]);
  });

  test('a job whose payload is invalid holds its key', async () => {
    const strict = defineJob({ ...options, schema: z.object({ key: z.literal('b') }) });
    // The lifetime ends the wait for another release at once.
    await enqueue('a1 a2', defineJob<Keyed>()({ ...options, retry: { lifetime: 0 } }));

    await run(() => {}, strict);

    expect([await stateOf('a1'), await stateOf('a2')]).toEqual(['interrupted', 'queued']);
  });

  test.each([
    ['throws', decline],
    ['wraps', () => Promise.reject(new Error('wrapped', { cause: new PermanentError('declined') }))],
  ])('a handler that %s its own PermanentError frees the key', async (_, handler) => {
    await enqueue('a1 a2');

    expect(await run(handler)).toEqual(['a2']);
    expect(await stateOf('a1')).toBe('failed');
  });

  test.each([
    ['an outage', outage, 'interrupted', []],
    ['its own PermanentError', decline, 'failed', ['a2']],
    ['a refusal', () => (function* () {})(), 'interrupted', []],
  ])('a workflow whose step ends with %s', async (_, step, state, ran) => {
    const workflow = defineWorkflow<Keyed>()({ ...options, steps: ['charge'] });
    await enqueue('a1 a2', workflow);
    type Job = { step(name: string, work: unknown, options: object): Promise<void> };

    expect(await run((job: Job) => job.step('charge', step, { maxAttempts: 1 }), workflow)).toEqual(ran);
    expect(await stateOf('a1')).toBe(state);
  });

  test('an expiry frees the key', async () => {
    const expiring = defineJob<Keyed>()({ ...options, expiresAfter: '1m' });
    await enqueue('a1', expiring);
    queue.clock.advance(120_000);
    await enqueue('a2', expiring);

    expect(await run(outage, expiring)).toEqual(['a2']);
  });

  test.each([
    ['has no key', post, 'free1'],
    ["has a key that isn't ordered", defineJob<Keyed>()({ ...options, limit: { ...limit, ordered: false } }), 'a1'],
  ])('a job that %s fails', async (_, definition, id) => {
    await enqueue(id, definition);

    await queue.jobs.executor({ handlers: [queue.jobs.handler(definition, outage)] }).runUntilIdle();

    expect(await stateOf(id)).toBe('failed');
  });

  test('a batch handler holds the key of each member that fails', async () => {
    await enqueue('a1 a2 b1 b2');

    await queue.jobs
      .executor({ handlers: [queue.jobs.handler(post, transactionalBatch({ size: 10 }, outage))] })
      .runUntilIdle();

    expect(await Promise.all(['a1', 'a2', 'b1', 'b2'].map(stateOf))).toEqual([
      'interrupted',
      'queued',
      'interrupted',
      'queued',
    ]);
  });

  test('a job that holds its key counts as failed, and its failure job is told so', async () => {
    const onFailure = defineJob<Keyed>()({ name: 'alert' });
    const reported = defineJob<Keyed>()({ ...options, onFailure });
    const failures: Array<JobFailure | null> = [];
    await enqueue('a1', reported);
    const handlers = [
      queue.jobs.handler(reported, outage),
      queue.jobs.handler(onFailure, job => void failures.push(job.failure)),
    ];

    expect(await queue.jobs.executor({ handlers }).runUntilIdle()).toMatchObject({ failed: 1 });
    expect(failures).toMatchObject([{ id: 'a1', state: 'failed', reason: 'attempts_exhausted' }]);
  });

  describe('a held key', () => {
    async function held() {
      await enqueue('a1 a2');
      await queue.jobs.submit(aJob(post, 'free1', { after: [{ scope: '', id: 'a1' }] }));
      await run(outage);
    }

    test('continues with its holder after resurrect(), which retry() asks for', async () => {
      await held();

      expect(await queue.jobs.retry('a1')).toBe('no_starts_left');
      expect(await queue.jobs.resurrect('a1')).toBe('queued');
      expect((await run(() => {})).sort()).toEqual(['a2', 'free1']);
      expect(await stateOf('a1')).toBe('succeeded');
    });

    test('is freed by a cancel, which never claims that the work was prevented', async () => {
      await held();

      expect([await queue.jobs.cancel('a1'), await queue.jobs.cancel('a1')]).toEqual(['finished', 'finished']);

      expect(await run(outage)).toEqual(['a2']);
      expect([await stateOf('a1'), await stateOf('free1')]).toEqual(['cancelled', 'cancelled']);
      expect(await queue.jobs.deadLetters.resurrect({ includeInterrupted: true }, { limit: 'all' })).toMatchObject({
        affected: 0,
      });
    });

    test('is freed by cancelAll() only if that asks for interrupted jobs', async () => {
      await held();
      const cancel = (filter: object) => queue.jobs.admin.cancelAll(filter, { limit: 'all' });

      expect(await cancel({ reasons: ['attempts_exhausted'] })).toMatchObject({ affected: 0 });
      expect(await cancel({ states: ['interrupted'] })).toMatchObject({ affected: 1 });
      expect(await run(outage)).toEqual(['a2']);
    });
  });

  test('held keys are reported with their holders and backlogs, longest first', async () => {
    const keys = Array.from({ length: 22 }, (_, index) => String.fromCharCode(122 - index));
    const expected = [];
    for (const [count, key] of keys.entries()) {
      await queue.jobs.submit(Array.from({ length: count + 1 }, (_, index) => aJob(post, `${key}${index}`)));
      await queue.jobs.executor({ handlers: [queue.jobs.handler(post, outage)] }).runUntilIdle();
      expected.push({
        key,
        id: `${key}0`,
        waiting: { count, isMore: false },
        since: new Date(queue.clock.now() / 1000),
      });
      queue.clock.advance(1000);
    }
    await queue.worker(post);

    const { problems } = await queue.jobs.admin.overview();
    expect(problems.filter(({ code }) => code === 'key_blocked')).toMatchObject(expected);
    expect((await queue.jobs.health()).checks.queues.heldKeys).toEqual(
      expected.map(({ waiting, since }) => ({ waiting, since })),
    );
  });

  test('a bulk retry requeues the jobs and children of a key oldest first', async () => {
    await enqueue('a1 a2');
    await queue.jobs.submit(aJob(post, 'a3', { after: [{ scope: '', id: 'a1' }] }));
    await enqueue('a4');
    await queue.jobs.executor({ handlers: [queue.jobs.handler(post, decline)] }).runUntilIdle();
    const requeued: string[] = [];
    queue.jobs.events.subscribe(event => void (event.event === 'job_resurrected' && requeued.push(event.id)));

    await queue.jobs.deadLetters.resurrect({}, { limit: 1, children: true });

    expect(requeued).toEqual(['a1', 'a2', 'a3']);
  });
});

forEachDriver(driver => {
  const on = useJobs(driver);
  const operator = new Operator(on);
  const visitor = new Visitor(on);

  /** Runs `check` while the key `a` is held, and an executor is active. */
  async function whileHeld(check: (log: Log) => Promise<void>) {
    const log = new Log();
    const jobs = new Jobs({ orm: on.orm, clock: on.clock, logger: log });
    await jobs.submit(['a1', 'a2', 'a3'].map(id => aJob(post, id)));
    await jobs.executor({ handlers: [jobs.handler(post, outage)] }).runUntilIdle();
    const executor = jobs.executor({ handlers: [jobs.handler(post, () => {})], queues: ['other'] });
    await executor.start();
    await check(log).finally(() => executor.stop());
  }

  test('a failure that holds a key is logged as an error', () =>
    whileHeld(async log => {
      expect(log.entries.filter(({ level }) => level === 'error')).toMatchObject([{ id: 'a1', state: 'interrupted' }]);
    }));

  test('the command line shows a held key, and skips its holder', () =>
    whileHeld(async () => {
      expect((await operator.types('status')).out).toMatch(
        /ordered key a +since .*, 2 jobs waiting +→ show a1\n.*→ retry a1\n.*→ cancel a1/,
      );

      expect(await operator.types('cancel', 'a1', '--yes', '--database', 'shop')).toMatchObject({
        code: 0,
        out: expect.stringContaining('is cancelled, but'),
      });
    }));

  test('the dashboard shows a held key, and skips its holder', () =>
    whileHeld(async () => {
      const { text } = await visitor.get({ page: 'overview' });

      expect(textOf(text)).toMatch(/key a is blocked by the interrupted job a1 ?\. 2 jobs waiting.*Retry Skip/);
      expect(text.match(/<form\s[^>]*action="[^"]*page=job[^"]*id=a1"/g)).toHaveLength(2);
      await visitor.post({ page: 'job', id: 'a1' }, { action: 'cancel' });
      expect(await on.jobs.get('a1')).toMatchObject({ state: 'cancelled' });
    }));
});
