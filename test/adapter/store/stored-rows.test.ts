import { expect, test } from '@jest/globals';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import type { JobKey } from '../../../src/core/basics/job-key.ts';
import { scopeHash } from '../../../src/core/job/option-checks.ts';
import { aClaim, anExecutor, aSubmission, sendMail, useJobs, type TestJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { aRunningJob, keyOf, rescheduled, someRunningJobs, stored, type StoredRow } from './given.ts';
import {
  awaiting,
  cancelled,
  changesOf,
  failed,
  later,
  marked,
  now,
  parent,
  queued,
  retryUntil,
  running,
} from './half-way.ts';

// Checks the exact columns, since a snapshot omits some. Columns that aren't named must be unchanged. Settlements have
// their own test file.

interface Move<From> {
  readonly move: string;
  readonly from: (on: TestJobs) => Promise<From>;
  readonly make: (on: TestJobs, job: From) => Promise<unknown>;
  /** The columns written to the job, apart from the incremented revision. */
  readonly job: StoredRow;
  /** The columns written to each attempt; an attempt that isn't listed must be deleted. */
  readonly attempts: readonly StoredRow[];
}

const lapsed = { failure_reason: 'lease_lapsed' };
const unowned = { attempt_token: null, executor_id: null };
const over = { finished_at: now, unique_hash: null };
const clean = { progress: 0, progress_message: null, failure_reason: null, last_error: null, finished_at: null };
const unmarked = { cancel_requested_at: null, cancel_reason: null };
const notNeeded = { reason: 'not needed', actor: 'ann' };
const cancelMark = { cancel_requested_at: now, cancel_reason: 'not needed', changed_by: 'ann' };
const toBeCancelled = { failure_reason: 'cancel_requested' };

const ofAttempts: Array<Move<Attempt>> = [
  {
    move: 'progress',
    from: running,
    make: ({ store }, attempt) => store.progress([{ ...attempt, value: 60, message: 'three of five' }]),
    job: { progress: 60, progress_message: 'three of five' },
    attempts: [{}, { progress: 60, progress_message: 'three of five' }],
  },
  {
    move: 'a release',
    from: running,
    make: ({ store }, attempt) => store.release([attempt]),
    job: { state: 'queued', ...unowned, attempt_count: 1, progress: 0, progress_message: null },
    attempts: [{}],
  },
  {
    move: 'a release with a cancel request',
    from: marked,
    make: ({ store }, attempt) => store.release([attempt]),
    job: { state: 'cancelled', ...unowned, ...over, ...toBeCancelled, progress: 0, progress_message: null },
    attempts: [{}, { state: 'cancelled', ...toBeCancelled, ended_at: now }],
  },
  {
    move: 'a recovery that queues the job again',
    from: running,
    make: ({ store }, attempt) => store.recover([attempt], { requeue: 'declared', reason: 'lease_lapsed' }),
    job: { state: 'queued', ...unowned, ...lapsed, next_run_at: now },
    attempts: [{}, { state: 'interrupted', ...lapsed, ended_at: now }],
  },
  {
    move: 'a recovery that holds the job',
    from: running,
    make: ({ store }, attempt) => store.recover([attempt], { requeue: 'never', reason: 'lease_lapsed' }),
    job: { state: 'interrupted', ...unowned, ...lapsed, ...over },
    attempts: [{}, { state: 'interrupted', ...lapsed, ended_at: now }],
  },
  {
    move: 'a recovery with a cancel request',
    from: marked,
    make: ({ store }, attempt) => store.recover([attempt], { requeue: 'always', reason: 'lease_lapsed' }),
    job: { state: 'cancelled', ...unowned, ...over, ...toBeCancelled },
    attempts: [{}, { state: 'cancelled', ...toBeCancelled, ended_at: now }],
  },
];

const ofJobs: Array<Move<JobKey>> = [
  {
    move: 'a cancel of a running job',
    from: running,
    make: ({ store }, job) => store.cancel(keyOf(job), notNeeded),
    job: cancelMark,
    attempts: [{}, {}],
  },
  {
    move: 'a cancel of a queued job',
    from: queued,
    make: ({ store }, job) => store.cancel(keyOf(job), notNeeded),
    job: { state: 'cancelled', ...cancelMark, ...over, ...toBeCancelled },
    attempts: [{}, {}],
  },
  {
    move: 'a cancel of a job that awaits its parent',
    from: awaiting,
    make: ({ store }, job) => store.cancel(job, notNeeded),
    job: { state: 'cancelled', ...cancelMark, ...over, ...toBeCancelled },
    attempts: [],
  },
  {
    move: 'the success of its parent',
    from: awaiting,
    make: ({ store }) => store.markSucceeded(parent, { resultRef: null }),
    job: { state: 'queued', next_run_at: now, retry_until: retryUntil(now) },
    attempts: [],
  },
  {
    move: 'the cancel of its parent',
    from: awaiting,
    make: async ({ store }) => [await store.retry(parent, {}), await store.cancel(parent, {})],
    job: {
      ...{ state: 'cancelled', ...over, failure_reason: 'cancelled_by_parent' },
      ...{ next_run_at: now, retry_until: retryUntil(now) },
    },
    attempts: [],
  },
  {
    move: 'a run now',
    from: queued,
    make: ({ store }, job) => store.runNow(keyOf(job), { actor: 'ann' }),
    job: { next_run_at: now, changed_by: 'ann' },
    attempts: [{}, {}],
  },
  {
    move: 'a retry',
    from: cancelled,
    make: ({ store }, job) => store.retry(keyOf(job), { actor: 'ann' }),
    job: { state: 'queued', next_run_at: now, ...clean, ...unmarked, changed_by: 'ann' },
    attempts: [{}, {}],
  },
  {
    move: 'a resurrection with a repair',
    from: cancelled,
    make: ({ store }, job) => {
      const repair = sendMail.create({ to: 'ada' });
      return store.resurrect(keyOf(job), { repair, priority: 7, queue: 'repairs', actor: 'ann' });
    },
    job: {
      ...{ state: 'queued', next_run_at: now, ...clean, ...unmarked, changed_by: 'ann' },
      ...{ attempt_limit: 5, failure_count: 0, retry_until: null },
      ...{ payload_override: '{"to":"ada"}', priority: 7, queue: 'repairs', initial_queue: 'slow' },
    },
    attempts: [{}, {}],
  },
  {
    move: 'a mark as succeeded',
    from: failed,
    make: ({ store }, job) => store.markSucceeded(keyOf(job), { resultRef: 'mail/1', actor: 'ann' }),
    job: { state: 'succeeded', result_ref: 'mail/1', failure_reason: null, finished_at: now, changed_by: 'ann' },
    attempts: [{}, {}],
  },
];

forEachDriver(driver => {
  const on = useJobs(driver);

  test.each([...ofAttempts, ...ofJobs] as Array<Move<JobKey>>)(
    '$move writes exactly the expected job and attempt rows',
    async ({ from, make, job, attempts }) => {
      const given = await from(on);
      const revision = (await on.store.get(keyOf(given)))!.revision + 1;

      expect(await changesOf(on, given, () => make(on, given))).toEqual({ job: { ...job, revision }, attempts });
    },
  );

  test.each([
    ['a claim', async () => (await on.store.claim(aClaim())).attempts[0]!],
    ['a start by its key', async (job: JobKey) => (await on.store.tryStart(job, 'executor-1'))!],
  ])('%s writes exactly the expected job and attempt rows', async (_, startIt) => {
    const { scope, id } = await queued(on, now);
    let token: string | undefined;

    const changes = await changesOf(on, { scope, id }, async () => ({ token } = await startIt({ scope, id })));

    expect(token).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
    expect(changes).toEqual({
      job: {
        ...{ state: 'running', attempt_token: token, executor_id: 'executor-1', attempt_count: 3 },
        ...{ started_at: now, progress: 0, progress_message: null, revision: 7 },
      },
      attempts: [
        {},
        {},
        {
          ...{ scope_hash: scopeHash(scope), job_id: id, ordinal: 3, token, executor_id: 'executor-1' },
          ...{ state: 'running', progress: 0, progress_message: null, failure_reason: null, error: null },
          ...{ result_ref: null, started_at: now, ended_at: null, limit_key: null, log: null },
        },
      ],
    });
  });

  test.each(['job', 'nothing'] as const)(
    `with keep: '%s', only a retry has an attempt row from its start`,
    async keep => {
      const [claimed] = await someRunningJobs(on, 1, { keep });
      const started = await aRunningJob(on, { keep });
      expect([(await stored(on, claimed!)).attempts, (await stored(on, started)).attempts]).toEqual([[], []]);

      await on.store.settle([rescheduled(claimed!)]);
      await on.store.claim(aClaim());

      expect((await stored(on, claimed!)).attempts).toMatchObject([{ state: 'failed' }, { state: 'running' }]);
    },
  );

  test.each([
    ['alone', 0],
    ['in a batch', 1],
  ])('a job submitted %s is stored as exactly the expected row', async (_, others) => {
    const submission = aSubmission({
      ...{ scope: 'acme', payload: { to: 'ann' }, metadata: { tenant: 'acme' }, uniqueKey: 'ann', queue: 'mail' },
      ...{ priority: 3, maxAttempts: 4, timeout: '2s', onInterrupt: 'requeue', retry: { base: '1s', lifetime: '1h' } },
      ...{ trace: { traceParent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01', traceState: 'a=1' } },
    });

    await on.store.submit([...Array.from({ length: others }, () => aSubmission()), submission]);

    const { job, attempts } = await stored(on, submission);
    const hash = expect.stringMatching(/^[0-9a-f]{64}$/);
    const at = on.clock.now();
    expect(attempts).toEqual([]);
    expect(job).toEqual({
      ...{ scope_hash: hash, id: submission.id, scope: 'acme', name: 'mail.send', version: '1' },
      ...{ payload: '{"to":"ann"}', payload_override: null, metadata: '{"tenant":"acme"}' },
      ...{ unique_key: 'ann', unique_hash: hash, queue: 'mail', initial_queue: null, priority: 3 },
      ...{ state: 'queued', initial_not_before: null, next_run_at: at, created_at: expect.any(Number) },
      ...{ max_attempts: 4, attempt_limit: 4, attempt_count: 0, failure_count: 0 },
      ...{ retry_policy: expect.stringContaining('1000'), retry_until: at + 3_600_000_000, timeout_ms: 2000 },
      ...{ on_interrupt: 'requeue', attempt_token: null, executor_id: null, progress: 0, progress_message: null },
      ...{ cancel_requested_at: null, cancel_reason: null, result_ref: null, failure_reason: null, last_error: null },
      ...{ trace_parent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01', trace_state: 'a=1' },
      ...{ recurring_id: null, changed_by: null, revision: 1, finished_at: null, started_at: null, keep: null },
      ...{ result: null, dedupe_hash: null, dedupe: null, failure: null, limit_key: null, failure_limit_key: null },
      ...{ subject: null, copy_of: null },
    });
  });

  test('registering an executor writes exactly the expected row, and retiring marks it as stopped', async () => {
    await on.store.register(anExecutor({ id: 'mailer', leaseUntil: later, metadata: { queues: ['mail'] } }));
    const read = async () => {
      const [row] = await on.orm.em.fork().execute(`select * from durable_executor where id = 'mailer'`);
      return { ...row, lease_until: Number(row!.lease_until), started_at: Number(row!.started_at) };
    };
    const registered = {
      ...{ id: 'mailer', name: 'billing', host: 'alpha', state: 'active', metadata: '{"queues":["mail"]}' },
      ...{ lease_until: later, started_at: on.clock.now() },
    };
    expect(await read()).toEqual(registered);

    await on.store.retire('mailer');

    expect(await read()).toEqual({ ...registered, state: 'stopped' });
  });
});
