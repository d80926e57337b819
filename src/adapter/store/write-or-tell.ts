import { UpdateRefusedError } from '../../core/contracts/control-errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { isFinished } from '../../core/job/states.ts';
import type {
  CancelAnswer,
  MarkSucceededAnswer,
  ResurrectAnswer,
  RetryAnswer,
  RunNowAnswer,
} from '../../core/contracts/operator-answers.ts';
import { refuseForeignRepair } from '../../core/stores/refuse-foreign-repair.ts';
import type { Repair, RepairAnswer } from '../../core/contracts/repair.ts';
import type { Row } from '../sql/session.ts';

/** No job changes this often between the write and the read, so at this point something is blocking the update. */
const maxTries = 20;

/**
 * Runs a conditional update, and returns the written row or the reason why none was written. The reason is read
 * afterwards and may no longer apply: if the job has become writable, the update is retried.
 *
 * @param whyNot returns null if the job is writable now
 * @throws UpdateRefusedError if every read finds the job writable but no update writes it
 */
export async function writeOrTell<Reason extends string>(
  key: JobKey,
  write: () => Promise<Row[]>,
  read: () => Promise<JobSnapshot | null>,
  whyNot: (job: JobSnapshot) => Reason | null | Promise<Reason | null>,
): Promise<Row | Reason | 'not_found'> {
  for (let tries = 0; tries < maxTries; tries++) {
    const [row] = await write();
    if (row !== undefined) {
      return row;
    }

    const job = await read();
    const reason = job === null ? 'not_found' : await whyNot(job);
    if (reason !== null) {
      return reason;
    }
  }

  throw new UpdateRefusedError(key);
}

export function whyNotCancelled({ state, cancelRequestedAt }: JobSnapshot): CancelAnswer | null {
  if (state === 'running') {
    return cancelRequestedAt === null ? null : 'requested';
  }
  if (state === 'cancelled') {
    return 'cancelled';
  }

  return isFinished(state) ? 'finished' : null;
}

export function whyNotRetried(job: JobSnapshot): RetryAnswer | null {
  return whyNotResurrected(job) ?? (job.attemptCount < job.attemptLimit ? null : 'no_starts_left');
}

export function whyNotResurrected({ state }: JobSnapshot): ResurrectAnswer | null {
  if (state === 'succeeded') {
    return 'succeeded';
  }

  return isFinished(state) ? null : 'not_finished';
}

export function whyNotMarked({ state }: JobSnapshot): MarkSucceededAnswer | null {
  if (state === 'succeeded' || state === 'cancelled') {
    return state;
  }

  return isFinished(state) ? null : 'not_finished';
}

/** @throws RepairMismatchError */
export function whyNotRepaired(job: JobSnapshot, { repair }: Repair): RepairAnswer | null {
  refuseForeignRepair(job, repair);
  return job.state === 'queued' || job.state === 'awaiting' ? null : 'not_waiting';
}

export function whyNotDue({ state }: JobSnapshot): RunNowAnswer | null {
  return state === 'queued' ? null : 'not_queued';
}
