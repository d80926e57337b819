import { expect, test } from '@jest/globals';
import type { Attempt } from '../../src/core/contracts/attempt.ts';
import { expirySettlementFor } from '../../src/core/contracts/expiry.ts';
import { jobStates } from '../../src/core/job/states.ts';
import { expire, settle } from '../../src/core/transitions/executor-transitions.ts';
import type { JobRecord, Transition } from '../../src/core/transitions/transition.ts';
import { forSeeds, type Random } from '../support/property.ts';

const now = 1_000_000_000;
const after = (job: JobRecord, transition: Transition<unknown>): JobRecord => ({ ...job, ...transition.job });

function caseOf(random: Random) {
  const expiry = { afterMs: random.integer(1, 3) * 1000, hasSteps: random.chance(0.5) };
  const lateBy = random.integer(-1, 5) * 1_000_000 + random.integer(-1, 1);
  const attemptCount = random.integer(0, 2);
  const job = {
    state: 'queued',
    attemptCount,
    attemptLimit: attemptCount + random.integer(1, 2),
    maxAttempts: 2,
    progress: random.integer(0, 100),
    cancelRequestedAt: null,
    nextRunAt: now - lateBy,
    retryUntil: null,
  } as JobRecord;

  return { job, expiry, isLate: lateBy > expiry.afterMs * 1000 && (attemptCount === 0 || !expiry.hasSteps) };
}

test('only a late queued job expires, and it ends the same with and without a claim', () =>
  forSeeds(500, random => {
    const { job, expiry, isLate } = caseOf(random);
    const running = { ...job, state: 'running', token: 't', attemptCount: job.attemptCount + 1 } as const;
    const attempt = { attempt: running.attemptCount, scheduledFor: job.nextRunAt, startedAt: now } as Attempt;
    const settlement = expirySettlementFor(attempt, expiry);

    expect(jobStates.filter(state => expire({ ...job, state }, expiry, now).job)).toEqual(isLate ? ['queued'] : []);
    expect(settlement ? after(running, settle(running, settlement, now)) : job).toEqual(
      after(job, expire(job, expiry, now)),
    );
  }));
