import { beforeEach, expect, test } from '@jest/globals';
import { ManualClock } from '../../src/conformance/manual-clock.ts';
import type { Attempt } from '../../src/core/contracts/attempt.ts';
import type { DueLanes, NotifiedLane } from '../../src/core/contracts/claims.ts';
import type { NotifiedClaimAnswer, PollAnswer } from '../../src/core/contracts/store.ts';
import { PollWaiter } from '../../src/executor/claims/poll-waiter.ts';

let clock: ManualClock;
let waiter: PollWaiter;
let renewals: number;

beforeEach(() => {
  clock = new ManualClock();
  renewals = 0;
  waiter = new PollWaiter({ clock, pollIntervalMs: 5000, onEmptyClaims: () => renewals++ });
  claim({});
});

test('after a lost race for a notified job, the next poll waits a second', () => {
  waiter.wake([aLane()]);

  expect(claim({ isExhausted: true }).wait).toEqual({ kind: 'notification', ms: 1000 });
});

test('further lost races do not postpone that poll', () => {
  const claims = Array.from({ length: 4 }, () => {
    waiter.wake([aLane()]);
    const { lanes } = claim({ isExhausted: true });
    clock.advance(400);

    return lanes === 'anywhere' ? 'poll' : 'notified';
  });

  expect(claims).toEqual(['notified', 'notified', 'notified', 'poll']);
});

test('lost races that are less than a millisecond apart do not postpone it either', () => {
  let now = clock.now();
  waiter = new PollWaiter({ clock: { now: () => now }, pollIntervalMs: 5000, onEmptyClaims: () => {} });
  claim({});

  const claims = Array.from({ length: 3000 }, () => {
    now += 400;
    waiter.wake([aLane()]);
    return claim({ isExhausted: true }).lanes;
  });

  expect(claims).toContain('anywhere');
});

test('notified jobs that would fill all free slots are polled for', () => {
  waiter.wake([aLane({ count: 9 })]);
  expect(waiter.takeLanes(10)).toHaveLength(1);

  waiter.wake([aLane({ count: 9 }), aLane({ priority: 1 })]);
  expect(waiter.takeLanes(10)).toBe('anywhere');
});

test('a poll follows at once if a concurrency limit may have blocked a notified job', () => {
  waiter.wake([aLane()]);

  expect(claim({}).wait).toBeNull();
  waiter.wake([aLane()]);
  expect(claim({}).lanes).toBe('anywhere');
});

test("a notified job that is not due by this process's clock is polled for, and awaited exactly", () => {
  const dueAt = clock.now() + 30_000;
  waiter.wake([aLane({ until: dueAt })]);

  expect(claim({ nextDueAt: dueAt })).toEqual({ lanes: 'anywhere', wait: { kind: 'notification', ms: 31 } });
});

test('polls that lose races do not renew the lease if the queue is empty between them', () => {
  for (let race = 0; race < 10; race++) {
    claim({ nextDueAt: clock.now() });
    claim({ nextDueAt: null });
  }

  expect(renewals).toBe(0);
});

test('polls that lose races do not renew the lease if notified claims succeed between them', () => {
  for (let race = 0; race < 10; race++) {
    claim({ nextDueAt: clock.now() });
    waiter.wake([aLane()]);
    claim({ attempts: [{} as Attempt] });
  }

  expect(renewals).toBe(0);
});

test('the third poll in a row that cannot claim a due job renews the lease', () => {
  for (let poll = 0; poll < 3; poll++) claim({ nextDueAt: clock.now() });

  expect(renewals).toBe(1);
});

test('a poll that lost its keys to other claims is repeated within milliseconds, and backs off', () => {
  const contended = () => claim({ isContended: true, nextDueAt: clock.now() }).wait;

  expect([contended(), contended(), contended(), contended()]).toMatchObject([2, 4, 8, 16].map(ms => ({ ms })));
  expect(renewals).toBe(0);
  claim({});
  expect(contended()).toMatchObject({ ms: 2 });
});

test('a key that stays locked does not delay a job that becomes due', () => {
  for (let poll = 0; poll < 20; poll++) claim({ isContended: true });

  expect(claim({ isContended: true }).wait).toMatchObject({ ms: 5000 });
  expect(claim({ isContended: true, nextDueAt: clock.now() + 30_000 }).wait).toMatchObject({ ms: 31 });
});

function aLane(given: Partial<NotifiedLane> = {}): NotifiedLane {
  const now = clock.now();
  return { queue: 'default', name: 'work', version: '1', priority: 0, count: 1, since: now, until: now, ...given };
}

/** One step of the claim loop, with a claim that leaves slots free. */
function claim(given: Partial<NotifiedClaimAnswer & PollAnswer>): { lanes: DueLanes; wait: unknown } {
  const answer = { attempts: [], nextDueAt: null, isHeldBack: false, ...given };
  const lanes = waiter.takeLanes(10);
  waiter.claimed(lanes, answer);

  return { lanes, wait: waiter.afterPartialClaim(lanes, answer) };
}
