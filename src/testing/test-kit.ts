import { checkDefinition, type AnyDefinition, type Payload } from '../core/job/definition.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import { testBench, type TestBench } from '../core/contracts/test-bench.ts';
import { Drain, type DrainOptions } from './drain.ts';
import type { DrainResult } from './drain-result.ts';
import { stagedJob, type StagedJob } from './staged-job.ts';
import { TestClock } from './test-clock.ts';

/** The testing kit of one `Jobs` instance. `Em` is the type of its EntityManager; undefined for `MemoryJobs`. */
export interface TestKit<Em> {
  readonly clock: TestClock;
  /**
   * Returns the jobs of a definition in any state, oldest first: those staged in the open transaction of `em`, and
   * those already committed.
   *
   * @throws InvalidOptionError if `definition` wasn't created by `defineJob`
   * @throws PayloadInvalidError if a stored payload doesn't match the definition's schema
   */
  staged<D extends AnyDefinition>(em: Em, definition: D): Promise<Array<StagedJob<Payload<D>>>>;
  /** Returns the jobs of all definitions, with their payloads as parsed JSON. */
  staged(em: Em): Promise<Array<StagedJob<unknown>>>;
  /**
   * Runs due jobs one at a time, in the order an executor would, until none is due. This includes jobs staged by
   * handlers, jobs whose dependencies have finished, and due occurrences of recurring jobs. To run a retry, or a job that
   * waits for a rate limit, advance the clock and drain again. A job with steps runs up to a wait that can't end yet:
   * advance the clock or send its signal, and drain again. Handlers behave as in an executor.
   *
   * @throws DrainLimitError if jobs are still due after `limit` attempts
   * @throws AmbientTransactionError inside a transaction, if `em` wasn't passed
   * @throws TransactionRequiredError, EntityManagerMismatchError if `em` has no open transaction of this ORM
   */
  drain(options: DrainOptions<Em>): Promise<DrainResult>;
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

  bench.clock.restore();
  bench.clock.set(bench.clock.now());

  return Object.freeze({
    clock: new TestClock(bench.clock),
    staged: async (em: Em, definition?: AnyDefinition) => {
      if (definition !== undefined) {
        checkDefinition(definition);
      }
      const found = await bench.staged(em, definition ?? null);
      return found.map(job => stagedJob(job, definition)) as never;
    },
    drain: (options: DrainOptions<Em>) => new Drain(bench, options).run(),
  });
}
