import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { ref } from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/postgresql';
import { z } from 'zod';
import type { JobMiddleware } from '../../src/core/attempts/middleware.ts';
import type { Settlement } from '../../src/core/contracts/attempt.ts';
import { resultIn } from '../../src/core/attempts/settlement.ts';
import type { ResultSettlement } from '../../src/core/contracts/store.ts';
import { groupSize } from '../../src/executor/attempts/settler.ts';
import {
  defineJob,
  NoResultError,
  PermanentError,
  type JobOf,
  type Jobs,
  type RegisteredHandler,
  type Submission,
} from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { succeeded } from '../adapter/store/given.ts';
import { aClaim, anExecutor } from '../support/builders.ts';
import { drivers, type Driver } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { latch } from './support/latch.ts';
import { Log } from './support/log.ts';
import { Note } from './support/note.entity.ts';
import { World } from './support/world.ts';

const price = defineJob({
  name: 'price',
  schema: z.object({ sku: z.string(), copies: z.number().default(1) }),
  result: z.object({ cents: z.number(), at: z.coerce.date() }),
});
const echo = defineJob<unknown, unknown>()({ name: 'echo', result: true });
const plain = defineJob<unknown>()({ name: 'plain' });

const at = new Date('2026-03-01T00:00:00Z');
const patiently = { timeout: '50s' } as const;

describe.each<Driver | 'memory'>([...drivers, 'memory'])('%s', kind => {
  let world: World | null = null;
  let jobs: Jobs<EntityManager>;
  let log: Log;
  let ids = 0;
  const statements: string[] = [];

  beforeAll(async () => {
    world =
      kind === 'memory' ? null : await World.open(kind, { debug: ['query'], logger: s => void statements.push(s) });
    log = world?.log ?? new Log();
    jobs = world?.jobs ?? (new MemoryJobs({ logger: log }) as never);
  });
  afterAll(() => world?.close());

  const echoing = () => jobs.handler(echo, job => job.payload);
  const drain = (...handlers: Array<RegisteredHandler<EntityManager>>) => testJobs(jobs).drain({ handlers });
  const submit = async (submission: Submission) => (await jobs.submit(submission)).job.id;
  const errorOf = (call: Promise<unknown>) => call.then(undefined, (error: unknown) => error);

  /** Runs one `echo` job with this handler, and returns its id. */
  async function run(handler: (job: JobOf<typeof echo, EntityManager>) => unknown): Promise<string> {
    const id = await submit(echo.create(null));
    await drain(jobs.handler(echo, handler));
    return id;
  }

  /** Starts the queued jobs of a queue, for a test that settles them itself. */
  async function claim(queue: string) {
    const executorId = `executor-${++ids}`;
    await jobs.store.register(anExecutor({ id: executorId }));
    const definitions = [{ name: 'echo', version: '1' }];
    return (await jobs.store.claim(aClaim({ executorId, definitions, queues: [queue], limit: 200 }))).attempts;
  }

  test("a result is stored with the job's success, and read as the output of its schema", async () => {
    const id = await submit(price.create({ sku: 'a' }));
    const executor = jobs.executor({ handlers: [jobs.handler(price, () => ({ cents: 5, at }))], lease: false });

    const waiting = jobs.wait(price, id, patiently);
    await executor.start();
    const result = await waiting.finally(() => executor.stop());

    expect(result).toEqual({ cents: 5, at });
    expect(await jobs.get(price, id)).toEqual({
      ...(await jobs.get(id)),
      resultRef: null,
      payload: { sku: 'a', copies: 1 },
      payloadText: '{"sku":"a"}',
      result: { cents: 5, at },
    });
    expect((await jobs.get(id, { payload: true }))!.result).toBe('{"cents":5,"at":"2026-03-01T00:00:00.000Z"}');
    expect(await jobs.wait(id, patiently)).toEqual(await jobs.get(id));
  });

  test('each job of a batch gets its own result, whatever its JSON, progress or `keep`', async () => {
    const values = [
      null,
      0,
      false,
      '',
      'a\0\ud800 "?" $1 \\u0000 😀',
      [1, [2]],
      { a: { b: null } },
      JSON.parse('{"__proto__":{"a":1e308}}') as unknown,
      'x'.repeat(999_998),
    ];
    const submissions = (['everything', 'job', 'nothing'] as const).flatMap(keep => {
      return values.map(value => echo.create(value, { keep, queue: 'batch' }));
    });
    await jobs.submit([...submissions, echo.create('none', { id: 'none', queue: 'batch' })]);
    const settlements = (await claim('batch')).map((attempt, index): Settlement | ResultSettlement => {
      const success = succeeded(attempt, {
        resultRef: null,
        ...(index % 2 === 1 && { progress: { value: 9, message: null } }),
      });
      return attempt.id === 'none' ? success : { ...(success as ResultSettlement), result: attempt.payload };
    });

    statements.length = 0;
    await jobs.store.settle(settlements);

    // The general path would read the jobs first.
    expect(statements.filter(text => text.includes('max_attempts'))).toEqual([]);
    for (const { id, payload } of submissions) {
      expect((await jobs.get(id, { payload: true }))!.result === payload).toBe(true);
      expect(await jobs.attempts(id)).toMatchObject([{ state: 'succeeded', resultRef: null }]);
    }
    expect(await jobs.get('none', { payload: true })).not.toHaveProperty('result');
  });

  test('a result is stored also if the job was written to after its start', async () => {
    const id = await submit(echo.create(1, { queue: 'moved', keep: 'nothing' }));
    const [attempt] = await claim('moved');
    await jobs.store.progress([{ ...attempt!, value: 50, message: null }]);
    const settlements = ['1', '2'].map(result => ({ ...succeeded(attempt!, { resultRef: null }), result }));

    // Two outcomes for one attempt take the general path, where the first counts.
    const answers = await jobs.store.settle(settlements);

    expect(answers[0]).toEqual({ answer: 'settled', state: 'succeeded' });
    expect(await jobs.wait(echo, id, patiently)).toBe(1);
  });

  test('a stale attempt stores no result', async () => {
    const id = await submit(echo.create(1, { queue: 'stale', onInterrupt: 'requeue' }));
    const [stale] = await claim('stale');
    await jobs.store.recover([stale!], { requeue: 'always', reason: 'shutdown' });
    const [current] = await claim('stale');
    const withResult = (attempt: typeof stale, result: string) => ({
      ...succeeded(attempt!, { resultRef: null }),
      result,
    });

    await jobs.store.settle([withResult(stale, '"stale"')]);
    expect(await jobs.get(echo, id)).toMatchObject({ state: 'running', result: undefined });
    await jobs.store.settle([withResult(current, '"current"')]);

    expect(await jobs.wait(echo, id, patiently)).toBe('current');
  });

  test('a result that violates its schema fails the job without a retry', async () => {
    const id = await submit(price.create({ sku: 'a' }));

    await drain(jobs.handler(price, () => ({ cents: 'five' as never, at })));

    expect(await jobs.get(price, id)).toMatchObject({
      state: 'failed',
      failureReason: 'result_invalid',
      lastErrorMessage: expect.stringMatching(/Invalid result: it must match the schema .*cents/),
      result: undefined,
    });
  });

  test.each([
    ['undefined', undefined, 'returned undefined'],
    ['NaN', NaN, 'the result is NaN'],
    ['a BigInt', 1n, 'the result is a bigint'],
    ['a Map', { a: new Map() }, '`a` is an instance of Map'],
    ['more than 1,000,000 bytes', 'ä'.repeat(500_000), '1,000,000 bytes'],
  ])('%s is not a valid result', async (_, value, message) => {
    const id = await run(() => value);

    expect(await jobs.get(id)).toMatchObject({
      failureReason: 'result_invalid',
      lastErrorMessage: expect.stringContaining(message),
    });
  });

  test('the result is what `job.transactional()` returns, not what the handler returns afterwards', async () => {
    const id = await run(async job => ({ outer: await job.transactional(async () => ({ inner: 1 })) }));

    expect(await jobs.wait(echo, id, patiently)).toEqual({ inner: 1 });
  });

  test('an invalid result of `job.transactional()` fails the job, even if the handler then corrects it', async () => {
    const value = { total: NaN };
    const id = await run(async job => {
      await errorOf(
        job.transactional(async em => {
          if (world !== null) em.persist(em.create(Note, { id: 'invalid', text: '' }));
          return value;
        }),
      );
      return Object.assign(value, { total: 1 });
    });

    expect(await jobs.get(echo, id)).toMatchObject({
      state: 'failed',
      failureReason: 'result_invalid',
      lastErrorMessage: expect.stringMatching(/rolled back. Invalid result: .*`total` is NaN/),
    });
    expect((await world?.notes()) ?? []).not.toContain('invalid');
  });

  test('a job that is cancelled while it runs has no result, and gets that of its retry', async () => {
    const id = await run(async job => {
      await jobs.cancel(job.id);
      return 'first';
    });
    expect(await jobs.get(id, { payload: true })).not.toHaveProperty('result');
    expect(await errorOf(jobs.wait(echo, id, patiently))).toMatchObject({ code: 'NO_RESULT', state: 'cancelled' });

    await jobs.retry(id);
    await drain(jobs.handler(echo, () => 'second'));

    expect([await jobs.cancel(id), await jobs.retry(id), await jobs.markSucceeded(id)]).toEqual([
      'finished',
      'succeeded',
      'succeeded',
    ]);
    expect(await jobs.wait(echo, id, patiently)).toBe('second');
  });

  test('a job that failed has no result, nor after `markSucceeded()`', async () => {
    const id = await run(() => Promise.reject(new PermanentError('declined')));
    const error = await errorOf(jobs.wait(echo, id, patiently));
    expect(error).toBeInstanceOf(NoResultError);
    expect(error).toMatchObject({ key: { scope: '', id }, state: 'failed' });

    await jobs.markSucceeded(id, { resultRef: 'by hand' });

    expect(await errorOf(jobs.wait(echo, id, patiently))).toMatchObject({ code: 'NO_RESULT', state: 'succeeded' });
    expect(await jobs.get(echo, id)).toMatchObject({ state: 'succeeded', resultRef: 'by hand', result: undefined });
  });

  test('a result is not read through another definition, version or scope', async () => {
    const id = await run(() => 1);
    const queued = await submit(echo.create(1, { delay: '1d' }));
    const echo2 = defineJob<unknown, unknown>()({ name: 'echo', version: '2', result: true });

    expect(await errorOf(jobs.wait(price, id, patiently))).toMatchObject({ code: 'NO_RESULT', state: 'succeeded' });
    expect(await errorOf(jobs.wait(echo2, id, patiently))).toMatchObject({ code: 'NO_RESULT', state: 'succeeded' });
    expect(await errorOf(jobs.wait(echo2, queued, patiently))).toMatchObject({ code: 'NO_RESULT', state: 'queued' });
    expect(await errorOf(jobs.scope('b').wait(echo, id, patiently))).toMatchObject({ code: 'NO_RESULT', state: null });
    expect([await jobs.get(price, id), await jobs.get(echo2, id), await jobs.scope('b').get(echo, id)]).toEqual([
      null,
      null,
      null,
    ]);
  });

  test('a stored result that no longer matches the schema is not returned', async () => {
    const id = await run(() => 1);
    const stricter = defineJob<unknown>()({ name: 'echo', result: z.string() });

    await expect(jobs.wait(stricter, id, patiently)).rejects.toThrow(
      /no result: the stored one does not fit the schema/,
    );
    await expect(jobs.get(stricter, id)).rejects.toThrow(NoResultError);
  });

  test('waiting for a result ends at its timeout', async () => {
    const id = await submit(echo.create(1, { delay: '1d' }));

    await expect(jobs.wait(echo, id, { timeout: 1 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT', state: 'queued' });
  });

  test('`get()` with a definition returns the repaired payload', async () => {
    const id = await submit(plain.create({ a: 1 }, { delay: '1d' }));
    await jobs.repair(id, { repaired: plain.create({ a: 2 }) });

    expect(await jobs.get(plain, id)).toMatchObject({ payload: { a: 2 }, payloadText: '{"a":2}', result: undefined });
    expect(await jobs.get(id, { payload: true })).toMatchObject({ payload: '{"a":1}' });
  });

  test('invalid arguments are rejected before any SQL', async () => {
    const errors: unknown[] = [];
    await run(async job => {
      statements.length = 0;
      for (const call of [
        () => jobs.wait(plain as never, 'a', patiently),
        () => jobs.wait(echo, '', patiently),
        () => jobs.wait(echo, 'a', {} as never),
        () => jobs.get(echo, undefined as never),
        () => job.resultOf(plain as never, 'a'),
        () => job.resultOf('echo' as never, 'a'),
        () => job.resultOf(echo, ['a', 5 as never]),
      ]) {
        errors.push(await errorOf(call()));
      }
      errors.push(statements.length);
      return null;
    });

    const options = ['definition', 'id', 'timeout', 'id', 'definition', 'definition', 'id'];
    expect(errors).toMatchObject([...options.map(option => ({ code: 'INVALID_OPTION', option })), 0]);
  });

  test("a handler reads results of its scope's jobs, also inside `job.transactional()`", async () => {
    const parents = [1, 2].map(n => echo.create(n, { id: `parent-${n}`, scope: 'acme' }));
    await jobs.submit([...parents, echo.create('other', { id: 'parent-3' })]);
    await jobs.submit(plain.create(null, { scope: 'acme', after: parents }));
    const read: unknown[] = [];

    await drain(
      echoing(),
      jobs.handler(plain, async ({ resultOf, transactional }) => {
        read.push(await resultOf(echo, 'parent-1'), await resultOf(echo, []));
        read.push(await errorOf(resultOf(echo, ['parent-1', 'parent-3'])));
        await transactional(async () => void read.push(await resultOf(echo, ['parent-2', 'parent-1', 'parent-2'])));
      }),
    );

    expect(read).toMatchObject([1, [], { code: 'NO_RESULT', key: { id: 'parent-3' }, state: null }, [2, 1, 2]]);
  });

  test('a handler reads more results than one statement fetches', async () => {
    const parents = Array.from({ length: 101 }, (_, n) => echo.create(n, { queue: 'many' }));
    await jobs.submit(parents);
    const attempts = await claim('many');
    await jobs.store.settle(attempts.map(each => ({ ...succeeded(each, { resultRef: null }), result: each.payload })));

    const id = await run(job =>
      job.resultOf(
        echo,
        parents.map(({ id }) => id),
      ),
    );

    expect(await jobs.wait(echo, id, patiently)).toEqual(parents.map((_, n) => n));
  });

  test('retention spares a result until its children have finished, but a purge does not', async () => {
    const scope = jobs.scope('retention');
    const options = { scope: 'retention', queue: 'retention' };
    const parents = ['kept', 'purged'].map(id => echo.create(1, { scope: 'retention', id }));
    const without = plain.create(1, { scope: 'retention', id: 'without' });
    await jobs.submit([...parents, without]);
    await drain(
      echoing(),
      jobs.handler(plain, () => {}),
    );
    await jobs.submit(echo.create(1, { ...options, id: 'child', after: [...parents, without] }));
    const prune = async () => {
      const finishedBefore = { succeeded: Number.MAX_SAFE_INTEGER, failed: null, cancelled: null, interrupted: null };
      await jobs.store.prune({ finishedBefore, executorsBefore: 0, limit: 1000 });
      return (await scope.list()).jobs.map(({ id }) => id).sort();
    };

    expect(await prune()).toEqual(['child', 'kept', 'purged']);
    await scope.purge({ ids: ['purged'] }, { limit: 1 });
    const [attempt] = await claim('retention');
    expect(await prune()).toEqual(['child', 'kept']);
    await jobs.store.settle([succeeded(attempt!)]);
    expect(await prune()).toEqual([]);
  });

  test('without `result`, a value other than a string is dropped, with one warning per definition', async () => {
    const other = defineJob<unknown>()({ name: 'other' });
    const submissions = [plain.create({ a: 1 }), plain.create(3), other.create(true), other.create('reference')];
    await jobs.submit(submissions);
    log.entries.length = 0;

    const drained = await drain(
      jobs.handler(plain, job => job.payload),
      jobs.handler(other, job => job.transactional(async () => job.payload as object)),
    );

    expect(drained).toEqual({ succeeded: 4, failed: 0 });
    const stored = await Promise.all(submissions.map(({ id }) => jobs.get(id, { payload: true })));
    expect(stored.map(job => job!.result ?? job!.resultRef)).toEqual([null, null, null, 'reference']);
    expect(
      log
        .of('result_dropped')
        .map(({ name }) => name)
        .sort(),
    ).toEqual(['other', 'plain']);
  });

  test('middleware neither sees nor replaces a result, and a job whose handler it skips has none', async () => {
    const [ran, skipped] = [echo.create({ a: 1 }, { queue: 'wrapped' }), echo.create('skip', { queue: 'wrapped' })];
    await jobs.submit([ran, skipped]);
    const seen: unknown[] = [];
    const wrap: JobMiddleware<EntityManager> = async (job, next) => {
      if (job.payload !== 'skip') seen.push(await next());
      return 'replaced';
    };
    const executor = jobs.executor({ handlers: [echoing()], middleware: [wrap], queues: ['wrapped'], lease: false });

    await executor.start();
    await Promise.all([ran, skipped].map(({ id }) => jobs.wait(id, patiently))).finally(() => executor.stop());

    expect(seen).toEqual([undefined]);
    expect(await jobs.get(echo, ran.id)).toMatchObject({ resultRef: null, result: { a: 1 } });
    expect(await jobs.get(echo, skipped.id)).toMatchObject({ state: 'succeeded', resultRef: null, result: undefined });
  });

  if (kind === 'memory') {
    return;
  }

  test.each([
    ['an entity', (note: Note) => note],
    ['a reference', (note: Note) => ref(note)],
  ])('%s is not a valid result', async (_, wrap) => {
    const id = await run(job => ({ notes: [wrap(job.em.create(Note, { id: 'n', text: '' }, { persist: false }))] }));

    expect((await jobs.get(id))!.lastErrorMessage).toContain(
      'contain ids instead of entities; `notes[0]` is an entity',
    );
  });

  test("results are stored and read in a test's transaction, and roll back with it", async () => {
    const parent = echo.create({ a: 1 });
    const child = echo.create(null, { after: [parent] });
    const handler = jobs.handler(echo, job => {
      return job.payload ?? job.transactional(async () => [await job.resultOf(echo, parent.id)]);
    });
    const em = world!.orm.em.fork();

    await em.begin();
    try {
      await jobs.stage(em, [parent, child]);
      await testJobs(jobs).drain({ em, handlers: [handler] });
      expect(await jobs.in(em).get(echo, child.id)).toMatchObject({ result: [{ a: 1 }] });
    } finally {
      await em.rollback();
    }

    expect(await jobs.get(echo, child.id)).toBeNull();
  });

  test('large results are written in several batches', async () => {
    const submissions = Array.from({ length: 5 }, () => echo.create(null, { queue: 'large' }));
    await jobs.submit(submissions);
    const allRun = latch();
    let started = 0;
    const handler = jobs.handler(echo, async () => {
      if (++started === 5) allRun.open();
      await allRun.opened;
      return 'x'.repeat(999_998);
    });
    const sizes: number[] = [];
    const executor = world!.executor(
      [handler],
      { queues: ['large'], concurrency: 5 },
      { settle: (call, settlements) => call().finally(() => sizes.push(settlements.filter(resultIn).length)) },
    );

    await executor.start();
    await until(() => sizes.reduce((sum, size) => sum + size, 0) === 5);
    await executor.stop();

    expect(Math.max(...sizes)).toBeLessThanOrEqual(4);
  });
});

test('a batch has at most 500 outcomes and 4 million characters of results', () => {
  const due = (count: number, result?: string) =>
    Array.from({ length: count }, () => ({ settlement: { result } }) as never);

  expect([due(3), due(501, '1'), due(9, 'x'.repeat(1_000_000))].map(groupSize)).toEqual([3, 500, 4]);
});

test('`result` must be `true` or a schema', () => {
  for (const result of [false, null, 'json', {}, String]) {
    expect(() => defineJob<null, null>()({ name: 'a', result: result as never })).toThrow(/`result`/);
  }
});
