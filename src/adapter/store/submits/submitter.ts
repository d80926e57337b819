import type { StageResult } from '../../../core/job/snapshot.ts';
import type { JobStore } from '../../../core/contracts/job-store.ts';
import { hasGeneratedId, type Submission } from '../../../core/job/submission.ts';
import { isOrdered } from '../../../core/stores/key-order.ts';
import { SubmitBatcher, type SubmitBatcherDeps } from './submit-batcher.ts';
import type { OwnSession } from '../../connection/sessions.ts';

interface SubmittingParts extends Omit<SubmitBatcherDeps, 'session' | 'alone'> {
  readonly session: OwnSession;
  readonly connectionTimeoutMs: number;
  /** Whether concurrent submits may share a statement. */
  readonly canBatch: boolean;
  readonly storeOn: (session: OwnSession) => JobStore;
}

/**
 * Enqueues jobs for `jobs.submit()` outside the application's transactions, with a timeout for acquiring a connection.
 * Without it, a call would wait forever while the application holds the only connection with `em.begin()` on a forked
 * EntityManager, a transaction that the library can't detect.
 */
export class Submitter {
  readonly #deps: SubmittingParts;
  readonly #batcher: SubmitBatcher;

  constructor(deps: SubmittingParts) {
    this.#deps = deps;
    this.#batcher = new SubmitBatcher({
      ...deps,
      session: () => this.#session(),
      alone: submission => this.#alone(submission),
    });
  }

  async submit(submissions: readonly Submission[]): Promise<StageResult[]> {
    return submissions.length === 1 ? [await this.#one(submissions[0]!)] : this.#together(submissions);
  }

  async #one(submission: Submission): Promise<StageResult> {
    return this.#deps.canBatch && isBatchable(submission) ? this.#batcher.submit(submission) : this.#alone(submission);
  }

  async #alone(submission: Submission): Promise<StageResult> {
    return (await this.#together([submission]))[0]!;
  }

  #together(submissions: readonly Submission[]): Promise<StageResult[]> {
    return this.#deps.storeOn(this.#session()).submit(submissions);
  }

  #session(): OwnSession {
    return this.#deps.session.withAcquireTimeout({ ms: this.#deps.connectionTimeoutMs, operation: 'submit()' });
  }
}

/** A job of an ordered key needs a read before its insert. */
function isBatchable(submission: Submission): boolean {
  return neverWaits(submission) && !isOrdered(submission);
}

/**
 * Whether the insert can't conflict with another row, and needs no merge. Any other submit may wait for an open
 * transaction's lock, and would delay the submissions that share its statement.
 */
function neverWaits(submission: Submission): boolean {
  const { uniqueKey, dedupe, after } = submission;
  return hasGeneratedId(submission) && uniqueKey === null && dedupe === undefined && after.length === 0;
}
