import { jobPoll, type JobPoll } from '../admin/jobs/job-poll.ts';
import type { Instant } from '../core/input/instant.ts';
import { checkedInstant } from '../core/job/option-checks.ts';
import { dateOf, latestInstant, microsOfMs, type SettableClock } from '../core/basics/clock.ts';
import { parseJson } from '../core/input/parse-json.ts';
import { durationMs, type Duration } from '../core/basics/duration.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import { testBench, type StagedText, type TestBench } from '../core/contracts/test-bench.ts';
import { isReadBy, parseStored } from '../core/job/conversions.ts';
import { checkDefinition, type AnyDefinition, type Payload } from '../core/job/definition.ts';
import type { JobSnapshot } from '../core/job/snapshot.ts';
import type { DrainResult } from './drain-result.ts';
import { Drain, type DrainOptions, type KitStart } from './drain.ts';
import { asDrain, Inline, stopInline, type InlineOptions, type InlineRun } from './inline.ts';
import { JobEnd } from './job-end.ts';

/** The testing kit of one `Jobs` instance. `Em` is the type of its EntityManager; undefined for `MemoryJobs`. */
export interface TestKit<Em> {
  readonly clock: TestClock;
  /**
   * Returns the jobs of a definition in any state, oldest first: those staged in the open transaction of `em`, and
   * those already committed. For only the committed ones, pass a fork without a transaction.
   *
   * @throws InvalidOptionError if `definition` wasn't created by `defineJob`
   * @throws PayloadInvalidError if a stored payload doesn't match the definition's schema
   */
  staged<D extends AnyDefinition>(em: Em, definition: D): Promise<Array<StagedJob<Payload<D>>>>;
  /** Returns the jobs of all definitions, with their payloads as parsed JSON. */
  staged(em: Em): Promise<Array<StagedJob<unknown>>>;
  /**
   * Runs due jobs one at a time, in the order an executor would, until none is due. This includes jobs staged by
   * handlers, jobs whose dependencies have finished, and due occurrences of recurring jobs. To run a retry, or a job
   * that waits for a rate limit, advance the clock and drain again. A job with steps runs up to a wait that can't end
   * yet: advance the clock or send its signal, and drain again. Handlers behave as in an executor. One that hangs is
   * abandoned 5 s after its timeout. Limit keys take turns, in the same order in every run, and obey `jobs.limits`. The
   * drain's own jobs never fill a key's `concurrency`.
   *
   * @throws DrainLimitError if jobs are still due after `limit` attempts
   * @throws AmbientTransactionError inside a transaction, if `em` wasn't passed
   * @throws TransactionRequiredError, EntityManagerMismatchError if `em` has no open transaction of this ORM
   */
  drain(options: DrainOptions<Em>): Promise<DrainResult>;
  /**
   * Drains after each commit that makes jobs due, before the call that has committed resolves. A handler's error never
   * rejects that call. It lasts until `stop()`, or the next `testJobs()` or `inline()` for the same ORM.
   */
  inline(options: InlineOptions<Em>): InlineRun;
  /**
   * Drains, and moves the clock through a job's delay, sleeps, retries and timeouts until it has finished, in any state.
   * Other jobs run as they become due, but schedules fire only at the start.
   *
   * @param job an id in the scope `''`, or an object with `scope` and `id`, such as the `job` that `submit()` returns
   * @throws JobBlockedError if the job doesn't exist, or it or a job that it awaits has no handler or is paused
   * @throws DrainLimitError if it hasn't finished after `limit` attempts
   */
  runToEnd(job: string | JobKey, options: DrainOptions<Em>): Promise<JobSnapshot>;
}

/**
 * Creates a testing kit for the `Jobs` or `MemoryJobs` that the code under test uses, and freezes its clock at the
 * current time. Call it in each test. Don't run an executor on the same instance at the same time.
 *
 * ```ts
 * const kit = testJobs(jobs);
 * await orm.em.fork().transactional(async em => {
 *   await service.place(em, order);
 *   expect(await kit.staged(em, sendReceipt)).toMatchObject([{ payload: { orderId: '1' } }]);
 *   expect(await kit.drain({ em, handlers })).toEqual({ succeeded: 1, failed: 0 });
 *   throw rollback;
 * }).catch(…);
 * ```
 */
export function testJobs<Em>(jobs: { readonly [testBench]: TestBench<Em> }): TestKit<Em> {
  const bench = jobs?.[testBench];
  if (bench === undefined) {
    throw new InvalidOptionError('jobs', 'be a `Jobs` or `MemoryJobs`', jobs);
  }

  stopInline(bench);
  // An earlier test may have called `jobs.stop()`.
  (Reflect.get(jobs, jobPoll) as JobPoll).running.resumeWatches();
  bench.clock.restore();
  const start = { at: bench.clock.now() };
  bench.clock.set(start.at);

  return Object.freeze({
    clock: new TestClock(bench.clock, start),
    staged: async (em: Em, definition?: AnyDefinition) => {
      if (definition !== undefined) {
        checkDefinition(definition);
      }
      const found = (await bench.staged(em)).filter(({ job }) => !definition || isReadBy(definition, job));
      return found.map(job => stagedJob(job, definition)) as never;
    },
    drain: (options: DrainOptions<Em>) => {
      const drain = new Drain(bench, start, options);
      return asDrain(() => drain.run());
    },
    inline: (options: InlineOptions<Em>) => new Inline(bench, start, options).start(jobs),
    runToEnd: async (job: string | JobKey, options: DrainOptions<Em>) => {
      const end = new JobEnd(job, bench.clock);
      await asDrain(() => new Drain(bench, start, options).run(end));
      return end.job;
    },
  });
}

/** The fake clock of one `Jobs` instance. It is frozen until you move it. */
export class TestClock {
  readonly #clock: SettableClock;
  readonly #start: KitStart;

  /** @internal */
  constructor(clock: SettableClock, start: KitStart) {
    this.#clock = clock;
    this.#start = start;
  }

  /** The current time of this `Jobs` instance. */
  get now(): Date {
    return dateOf(this.#clock.now());
  }

  /** Moves the clock forward. @throws InvalidOptionError */
  advance(by: Duration): void {
    const now = this.#clock.now() + microsOfMs(durationMs(by, 'by'));
    if (now > latestInstant) {
      throw new InvalidOptionError('by', 'result in a valid Date from 1970 to 2255', by);
    }

    this.#clock.set(now);
  }

  /** Sets the clock to a time from 1970 to 2255. It may move backward. @throws InvalidOptionError */
  set(to: Instant): void {
    this.#clock.set(checkedInstant('to', to));
    this.#start.at = Math.min(this.#start.at, this.#clock.now());
  }

  /** Restores the instance's original clock. `testJobs`, `set` and `advance` freeze it again. */
  restore(): void {
    this.#clock.restore();
  }
}

/** A stored job, with the payload that a handler would get. */
export interface StagedJob<P> extends JobSnapshot {
  readonly payload: P;
  /** The stored JSON string. */
  readonly payloadText: string;
}

/** @throws PayloadInvalidError when a stored payload doesn't fit the definition's schema */
function stagedJob({ job, payload }: StagedText, definition: AnyDefinition | undefined): StagedJob<unknown> {
  const parsed: unknown = definition === undefined ? parseJson(payload) : parseStored(definition, { ...job, payload });

  return Object.freeze({ ...job, payload: parsed, payloadText: payload });
}
