import { setMaxListeners } from 'node:events';
import { awaitHandler } from '../../../core/attempts/await-work.ts';
import { runShared } from '../../../core/contracts/batch-transaction.ts';
import type { CompleteEnvironment, Tenant } from '../../../core/contracts/executor-contract.ts';
import type { LazyEm } from '../../../core/contracts/executor-environment.ts';
import type { JobStore } from '../../../core/contracts/job-store.ts';
import { callingAttempt } from '../../../core/job/calling-attempt.ts';
import { handlerScope } from '../../../core/job/job-scope.ts';
import { completingJobs } from '../../../core/job/successors.ts';
import { unlessAborted } from '../../../core/loops/waiting.ts';
import type { JobsTelemetry } from '../../../core/telemetry/telemetry.ts';
import { batchedJob, resultsOf } from './batched-job.ts';
import type { Member } from './member.ts';

export interface SharedTransactionParts<Em> {
  readonly environment: CompleteEnvironment<Em>;
  readonly telemetry?: JobsTelemetry | undefined;
}

/** The transaction that runs a callback for several jobs and stores their successes. Its failure blames none of them. */
export class SharedTransaction<Em> {
  /** Whether COMMIT may have been sent, so that an error doesn't prove a rollback. */
  mayHaveCommitted = false;
  hasTimedOut = false;
  readonly #members: ReadonlyArray<Member<Em>>;
  readonly #parts: SharedTransactionParts<Em>;
  readonly #aborted = new AbortController();
  readonly #abandoned = new AbortController();

  constructor(members: ReadonlyArray<Member<Em>>, parts: SharedTransactionParts<Em>) {
    this.#members = members;
    this.#parts = parts;
    setMaxListeners(0, this.#aborted.signal);
  }

  /** Tells the callback to stop, and prevents the commit. */
  abort(reason: unknown): void {
    this.#aborted.abort(reason);
  }

  /** Rolls back without waiting for the callback. */
  abandon(reason: unknown): void {
    this.abort(reason);
    this.#abandoned.abort(reason);
  }

  /** Call it in the async context of the first member. @returns the members' results */
  async commit(tenant: Tenant): Promise<readonly unknown[]> {
    const { environment, telemetry } = this.#parts;
    const members = this.#members;
    const run = () => environment.runAs(tenant, lazy => this.#transact(lazy), this.#abandoned.signal);
    const traces = () => members.map(({ job: { trace }, baggage }) => ({ trace, baggage }));
    const timer = this.#limitTime();

    try {
      this.#aborted.signal.throwIfAborted();
      const results = await (telemetry?.batch?.(members[0]!.job.name, traces(), run) ?? run());
      members.forEach(({ parts }) => parts.completion.committed());

      return results;
    } catch (error) {
      members.forEach(member => member.run.failCompleting());
      this.abort(error);
      throw this.#aborted.signal.reason;
    } finally {
      clearTimeout(timer);
    }
  }

  #limitTime(): NodeJS.Timeout {
    const { splitAfterMs } = this.#members[0]!.batching;
    const ms = Math.min(splitAfterMs, ...this.#members.map(({ run }) => run.timeoutMs ?? Infinity));
    const option = ms < splitAfterMs ? "a job's `timeout`" : '`splitAfter`';
    let isExtended = false;

    const timer = setTimeout(() => {
      // A commit in progress gets a second period, because abandoning it leaves its outcome unknown.
      if (this.mayHaveCommitted && !isExtended) {
        isExtended = true;
        timer.refresh();
      } else {
        this.hasTimedOut = true;
        this.abandon(new Error(`The shared transaction took longer than ${option} (${ms} ms).`));
      }
    }, ms);
    return timer;
  }

  async #transact(lazy: LazyEm<Em>): Promise<readonly unknown[]> {
    const transaction = this.#parts.environment.transactional(
      lazy.em,
      em => this.#work(em),
      (store, results) => this.#settle(store, results),
      this.#aborted.signal,
    );
    void Promise.allSettled([transaction]).then(() => lazy.handlerEnded?.());

    const results = await unlessAborted(transaction, this.#abandoned.signal);
    if (results === undefined) throw this.#abandoned.signal.reason;

    return results;
  }

  async #work(em: Em): Promise<readonly unknown[]> {
    const { signal } = this.#aborted;
    const { batching, definition } = this.#members[0]!;
    const attempts = this.#members.map(({ run }) => run.attempt);
    const jobs = this.#members.map(member => batchedJob(member, member.sharedPayload, signal));
    signal.throwIfAborted();

    // No member counts as the caller of `cancelBySubject()`. If that reaches one, the batch is split.
    const handle = () => awaitHandler(batching.work(em, Object.freeze(jobs)), this.#aborted);
    const work = () => callingAttempt.run(undefined, () => handlerScope.run(jobs[0]!.scope, handle));
    return resultsOf(await completingJobs.run(attempts, () => runShared(em, work)), jobs.length, definition);
  }

  /** A refusal isn't applied to its member, because its cause may be a write of this transaction. */
  async #settle(store: Pick<JobStore, 'settle'>, results: readonly unknown[]): Promise<void> {
    const { signal } = this.#aborted;
    signal.throwIfAborted();
    const answers = await store.settle(this.#members.map(({ parts }, at) => parts.completion.successWith(results[at])));
    this.#abandoned.signal.throwIfAborted();

    const refused = this.#members.find(
      (_, at) => answers[at]?.answer !== 'settled' || answers[at].state !== 'succeeded',
    );
    if (refused !== undefined) {
      throw new Error(`The job ${JSON.stringify(refused.job.id)} was cancelled, lost or locked meanwhile.`);
    }
    this.mayHaveCommitted = true;
  }
}
