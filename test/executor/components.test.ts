import { describe, expect, test } from '@jest/globals';
import type { AbortWhy } from '../../src/core/attempts/handler.ts';
import { systemClock } from '../../src/core/basics/clock.ts';
import { consoleLogger } from '../../src/core/basics/logger.ts';
import { AttemptProgress, verdictFor, type Ending } from '../../src/executor/attempts/running-attempt.ts';
import { Backoff, settlesWithin, sleep, WakeUp } from '../../src/core/loops/waiting.ts';
import { Poller, Reconciler } from '../../src/executor/claims/poller.ts';
import { timers } from '../support/timers.ts';
import { until } from '../support/until.ts';

describe('the verdict', () => {
  const threw: Ending = { kind: 'threw', error: 'thrown' };
  const returned: Ending = { kind: 'returned', value: 'value' };
  const invalid: Ending = { kind: 'payload_invalid', error: 'invalid' };

  test.each<[Ending, AbortWhy[], unknown]>([
    [returned, [], returned],
    [threw, [], threw],
    [invalid, [], invalid],
    [invalid, ['cancelled', 'timed_out', 'stopped'], invalid],
    [threw, ['cancelled'], { kind: 'cancelled', error: 'thrown' }],
    [threw, ['timed_out', 'cancelled'], { kind: 'cancelled', error: 'thrown' }],
    [threw, ['stopped', 'cancelled'], { kind: 'cancelled', error: 'thrown' }],
    [returned, ['cancelled'], returned],
    [threw, ['timed_out'], { kind: 'timed_out', error: 'thrown' }],
    [threw, ['stopped', 'timed_out'], { kind: 'timed_out', error: 'thrown' }],
    [returned, ['timed_out'], { kind: 'timed_out', error: 'reason' }],
    [threw, ['stopped'], 'recover'],
    [returned, ['stopped'], returned],
    [threw, ['lost'], 'nothing'],
    [returned, ['cancelled', 'lost'], 'nothing'],
    [invalid, ['lost'], 'nothing'],
  ])('of %j after %j is %j', (ending, whys, expected) => {
    const aborted = { wasAborted: (why: AbortWhy) => whys.includes(why), signal: AbortSignal.abort('reason') };

    const verdict = verdictFor(aborted, ending);

    expect(verdict.kind === 'settle' ? verdict.outcome : verdict.kind).toEqual(expected);
  });
});

describe('progress', () => {
  const reported = (...calls: Array<[number, string?]>) => {
    const progress = new AttemptProgress();
    calls.forEach(([percent, message]) => progress.report(percent, message));
    return progress.current;
  };

  test.each<[string, Array<[number, string?]>, unknown]>([
    ['is nothing before it is reported', [], null],
    ['is clamped below', [[-5, 'x']], { value: 0, message: 'x' }],
    ['is clamped above', [[Infinity]], { value: 100, message: null }],
    ['is rounded', [[33.4]], { value: 33, message: null }],
    [
      'never goes back, nor does its message',
      [
        [50, 'half'],
        [40, 'less'],
      ],
      { value: 50, message: 'half' },
    ],
    [
      'takes a new message for the same value',
      [
        [50, 'half'],
        [50, 'still'],
      ],
      { value: 50, message: 'still' },
    ],
    ['keeps its message until there is another', [[10, 'asking'], [20]], { value: 20, message: 'asking' }],
    ['has messages that a database can store', [[1, 'a\u0000b\ud800']], { value: 1, message: 'a\ufffdb\ufffd' }],
    ['has messages of at most 1 KiB', [[1, '€'.repeat(1000)]], { value: 1, message: '€'.repeat(341) }],
  ])('%s', (_, calls, expected) => {
    expect(reported(...calls)).toEqual(expected);
  });

  test.each([NaN, '50', undefined, null, {}])('rejects the value %p', value => {
    expect(() => new AttemptProgress().report(value as number)).toThrow('`percent` must be a number');
  });

  test('rejects a message that is not a string', () => {
    expect(() => new AttemptProgress().report(1, 7 as never)).toThrow('`message` must be a string');
  });

  test('is pending until it is sent, and again when it changes', () => {
    const progress = new AttemptProgress();
    progress.report(10);
    const first = progress.unsent!;
    progress.report(20);
    progress.markSent(first);
    expect(progress.unsent).toEqual({ value: 20, message: null });

    progress.markSent(progress.unsent!);
    progress.report(20);
    expect(progress.unsent).toBeNull();
  });
});

describe('sleeping', () => {
  const never = new AbortController().signal;

  test('a notification that came before the sleep ends it, once', async () => {
    const wakeUp = new WakeUp();
    wakeUp.notify();
    await wakeUp.wait(null, never);

    wakeUp.clear();
    const slept = await settlesWithin(wakeUp.wait(null, never), 5);
    expect(slept).toBe(false);
  });

  test('a notification, an abort or the time ends a sleep, and leaves no timer and no listener', async () => {
    const timersBefore = timers();
    const controller = new AbortController();
    const wakeUp = new WakeUp();

    const woken = wakeUp.wait(1e12, controller.signal);
    wakeUp.notify();
    await woken;
    const stopped = sleep(1e12, controller.signal);
    expect(timers()).toBe(timersBefore + 1);
    controller.abort();
    await stopped;
    await sleep(1, never);

    expect(timers()).toBe(timersBefore);
  });

  test('a sleep longer than the maximum timer delay does not end immediately', async () => {
    const controller = new AbortController();

    const slept = await settlesWithin(sleep(2 ** 31, controller.signal), 20);
    controller.abort();

    expect(slept).toBe(false);
  });
});

test('capacity freed after the poller has stopped starts no timer', async () => {
  const timersBefore = timers();
  const [stopping, budget] = [new AbortController(), AbortSignal.abort()];
  let looks = 0;
  const poller = new Poller({
    claim: async () => (looks++, { attempts: [], nextDueAt: null, isHeldBack: true }),
    begin: () => {},
    release: async () => {},
    reconcile: async () => {},
    onEmptyClaims: () => {},
    freeSlots: () => 1,
    pollIntervalMs: 1,
    clock: systemClock,
    events: { emit: () => {} },
    logger: consoleLogger,
  });
  const ended = poller.run(stopping.signal, budget);
  await until(() => looks > 2);
  stopping.abort();
  await ended;

  poller.capacityFreed();

  expect(timers()).toBe(timersBefore);
});

test('failing claims count as recovered after a successful claim, not while there is no lease', async () => {
  const [stopping, budget] = [new AbortController(), AbortSignal.abort()];
  const told: string[] = [];
  const answers = [new Error('no database'), null, null, { attempts: [], nextDueAt: null, isHeldBack: false }];
  let asked = 0;
  const poller = new Poller({
    claim: async () => {
      const answer = answers[asked++] ?? null;
      told.push(`asked ${asked}`);
      if (answer instanceof Error) throw answer;
      return answer;
    },
    begin: () => {},
    release: async () => {},
    reconcile: async () => {},
    onEmptyClaims: () => {},
    freeSlots: () => 1,
    pollIntervalMs: 1,
    clock: systemClock,
    events: { emit: ({ event }) => void told.push(event) },
    logger: consoleLogger,
  });
  const ended = poller.run(stopping.signal, budget);
  await until(() => asked > 4);
  stopping.abort();
  await ended;

  expect(told.slice(0, 6)).toEqual(['asked 1', 'loop_failed', 'asked 2', 'asked 3', 'asked 4', 'loop_recovered']);
});

test('backoff delays double up to their limit and reset after a success', () => {
  const backOff = new Backoff(50, 300);

  const delays = [backOff.next(), backOff.next(), backOff.next(), backOff.next(), backOff.next()];
  backOff.reset();

  expect(delays).toEqual([50, 100, 200, 300, 300]);
  expect(backOff.next()).toBe(50);
});

test('once a claim has failed, every later reconciliation allows for its late commit', async () => {
  const calls: boolean[] = [];
  const reconciler = new Reconciler(async hasClaimFailed => void calls.push(hasClaimFailed));

  for (const cause of ['request', 'request', 'claimFailed', 'request', 'request'] as const) {
    reconciler[cause]();
    expect(reconciler.isPending).toBe(true);
    await reconciler.run();
    expect(reconciler.isPending).toBe(false);
  }

  expect(calls).toEqual([false, false, true, true, true]);
});
