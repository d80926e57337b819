import type { StageResult } from '../../../core/job/snapshot.ts';
import type { JobStore } from '../../../core/contracts/job-store.ts';
import { hasGeneratedId, type Submission } from '../../../core/job/submission.ts';
import { JointSubmits, type JointSubmitsParts } from './joint-submits.ts';
import type { OwnSession } from '../../connection/own-session.ts';

interface SubmittingParts extends Omit<JointSubmitsParts, 'session' | 'alone'> {
  readonly session: OwnSession;
  readonly connectionTimeoutMs: number;
  /** Whether concurrent submits may share a statement. */
  readonly isJoint: boolean;
  readonly storeOn: (session: OwnSession) => JobStore;
}

/**
 * Submits on the library's own connection, with an acquire timeout. Without it, a call would wait forever while a bare
 * `begin()`, which only its own fork can see, holds the only connection.
 */
export class Submitter {
  readonly #parts: SubmittingParts;
  readonly #joint: JointSubmits;

  constructor(parts: SubmittingParts) {
    this.#parts = parts;
    this.#joint = new JointSubmits({
      ...parts,
      session: () => this.#session(),
      alone: submission => this.#alone(submission),
    });
  }

  async submit(submissions: readonly Submission[]): Promise<StageResult[]> {
    return submissions.length === 1 ? [await this.#one(submissions[0]!)] : this.#together(submissions);
  }

  async #one(submission: Submission): Promise<StageResult> {
    return this.#parts.isJoint && neverWaits(submission) ? this.#joint.submit(submission) : this.#alone(submission);
  }

  async #alone(submission: Submission): Promise<StageResult> {
    return (await this.#together([submission]))[0]!;
  }

  #together(submissions: readonly Submission[]): Promise<StageResult[]> {
    return this.#parts.storeOn(this.#session()).submit(submissions);
  }

  #session(): OwnSession {
    return this.#parts.session.withAcquireTimeout({ ms: this.#parts.connectionTimeoutMs, operation: 'submit()' });
  }
}

/** Any other insert may wait for an open transaction, and would delay the submissions that share its statement. */
function neverWaits(submission: Submission): boolean {
  return hasGeneratedId(submission) && submission.uniqueKey === null && submission.after.length === 0;
}
