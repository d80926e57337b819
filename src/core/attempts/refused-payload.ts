import { dateOf, microsOf, microsOfMs, type Micros } from '../basics/clock.ts';
import { errorText, maxErrorBytes } from '../basics/error-text.ts';
import { cutToBytes } from '../basics/text.ts';
import type { Attempt } from '../contracts/attempt.ts';
import { expiryOf } from '../job/expiry.ts';
import type { JobSnapshot } from '../job/snapshot.ts';
import { hasSteps } from '../job/steps.ts';

/** The wait of a job for a process whose schema accepts its payload. */
export interface PayloadWait {
  /** The first refusal. */
  readonly since: Micros;
  /** From then on, a refusal fails the job. Infinity for a workflow. */
  readonly until: Micros;
  /** The original deadline of `expiresAfter`, which also binds a process that accepts the payload. */
  readonly expiresAt: Micros;
}

const longestWait: Micros = 3_600_000_000;

/** Continues the wait that is stored in the job, or begins one. */
export function payloadWaitOf(job: JobSnapshot | null, attempt: Attempt, definition: object, now: Micros): PayloadWait {
  const stored = job?.failureReason === 'payload_invalid' && storedWait.exec(job.lastError ?? '');
  if (stored) {
    const [since, until, expiresAt] = stored.slice(1).map(time => (time ? microsOf(new Date(time)) : Infinity));
    return { since: since!, until: until!, expiresAt: expiresAt! };
  }

  // Each try moves the due time, from which `expiresAfter` counts, so the wait must end by the original deadline.
  const expiry = expiryOf(definition);
  const mayExpire = expiry !== undefined && !(expiry.hasSteps && attempt.attempt > 1);
  const expiresAt = mayExpire ? attempt.scheduledFor + microsOfMs(expiry.afterMs) : Infinity;
  const until = hasSteps(definition) ? Infinity : Math.min(now + longestWait, attempt.retryUntil ?? Infinity);

  return { since: now, until: Math.min(until, expiresAt), expiresAt };
}

/** The job's `lastError`. Its last line stores the wait, because a claim keeps that column and an operator's retry clears it. */
export function refusalText(error: unknown, { since, until, expiresAt }: PayloadWait): string {
  const part = (label: string, time: Micros) => (time === Infinity ? '' : `${label} ${dateOf(time).toISOString()}`);
  const end = part(' until', until) + part('; expires', expiresAt);
  const line = `\nRefused since ${dateOf(since).toISOString()}; waiting for another release${end}`;

  return cutToBytes(errorText(error), maxErrorBytes - line.length) + line;
}

const storedWait = /\nRefused since (\S+Z); waiting for another release(?: until (\S+Z))?(?:; expires (\S+Z))?$/;
