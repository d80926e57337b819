import { describe, expect, test } from '@jest/globals';
import type { Attempt, Settlement } from '../../src/core/contracts/attempt.ts';
import { failureReasons } from '../../src/core/job/states.ts';
import { PermanentError, RetryAfterError, SnoozeError } from '../../src/core/basics/handler-errors.ts';
import { settlementFor, type Outcome, type SettlementContext } from '../../src/core/attempts/settlement.ts';
import { latestInstant } from '../../src/core/basics/clock.ts';
import { anAttempt, aPolicy, now } from './builders.ts';

const second = 1_000_000;
const hour = 3600 * second;

const last = { attempt: 3, attemptLimit: 3 };
const threw = (error: unknown): Outcome => ({ kind: 'threw', error });
const returned = (value: unknown): Outcome => ({ kind: 'returned', value });

const broken = threw(new Error('broken'));
const permanent = threw(new PermanentError('declined'));
const throttled = threw(new RetryAfterError('1m'));
const snoozed = threw(new SnoozeError('5m'));
const timedOut: Outcome = { kind: 'timed_out', error: new Error('too slow') };
const cancelled: Outcome = { kind: 'cancelled', error: new Error('stopped') };
const invalid: Outcome = { kind: 'payload_invalid', error: new Error('no id') };

const retrying = aPolicy({ base: '10s', jitter: 0 });

function decide(
  outcome: Outcome,
  attempt: Partial<Attempt> = {},
  context: Partial<SettlementContext> = {},
): Settlement {
  return settlementFor(anAttempt(attempt), outcome, { policy: retrying, progress: null, now, random: 0.5, ...context });
}

describe('the settlement of a finished attempt', () => {
  const rows: [title: string, Outcome, Partial<Attempt>, Partial<SettlementContext>, Partial<Settlement>][] = [
    ['it returned nothing', returned(undefined), {}, {}, { outcome: 'succeeded', resultRef: null }],
    ['it returned null', returned(null), {}, {}, { outcome: 'succeeded', resultRef: null }],
    ['it returned a reference', returned('file:///etc/passwd'), {}, {}, { outcome: 'succeeded', resultRef: 'file:///etc/passwd' }],
    ['it returned an empty string', returned(''), {}, {}, { outcome: 'succeeded', resultRef: '' }],
    ['it returned in its last attempt', returned('x'), last, { policy: false }, { outcome: 'succeeded', resultRef: 'x' }],
    ['it returned after its lifetime', returned('x'), { retryUntil: now - 1 }, {}, { outcome: 'succeeded' }],

    ['it threw', broken, {}, {}, { outcome: 'rescheduled', failureReason: 'handler_error', nextRunAt: now + 10 * second }],
    ['it threw for the third time', broken, { failureCount: 2 }, {}, { outcome: 'rescheduled', nextRunAt: now + 40 * second }],
    ['it threw often', broken, { failureCount: 1100 }, {}, { outcome: 'rescheduled', nextRunAt: now + 600 * second }],
    ['it threw in its second attempt, the first was interrupted', broken, { attempt: 2, failureCount: 0 }, {}, { outcome: 'rescheduled', nextRunAt: now + 10 * second }],
    ['it threw, with maximum jitter', broken, {}, { policy: aPolicy({ base: '10s', jitter: 0.2 }), random: 1 }, { outcome: 'rescheduled', nextRunAt: now + 12 * second }],
    ['it threw, and has an attempt left', broken, { attempt: 2 }, {}, { outcome: 'rescheduled' }],
    ['it threw in its last attempt', broken, last, {}, { outcome: 'failed', failureReason: 'attempts_exhausted' }],
    ['it threw in an attempt beyond the limit', broken, { attempt: 4 }, {}, { outcome: 'failed', failureReason: 'attempts_exhausted' }],
    ['it threw, but a snooze raised its attempt limit', broken, { attempt: 3, attemptLimit: 4 }, {}, { outcome: 'rescheduled' }],
    ['it threw, and is never retried', broken, {}, { policy: false }, { outcome: 'failed', failureReason: 'handler_error' }],
    ['it threw, and the retry is the last moment of its lifetime', broken, { retryUntil: now + 10 * second }, {}, { outcome: 'rescheduled' }],
    ['it threw, and the retry would come after its lifetime', broken, { retryUntil: now + 10 * second - 1 }, {}, { outcome: 'failed', failureReason: 'retry_lifetime_expired' }],
    ['it threw undefined', threw(undefined), {}, {}, { outcome: 'rescheduled', failureReason: 'handler_error', error: 'not an error: undefined' }],

    ['it threw a PermanentError', permanent, {}, {}, { outcome: 'failed', failureReason: 'permanent_error' }],
    ['it threw a PermanentError in its last attempt', permanent, last, { policy: false }, { outcome: 'failed', failureReason: 'permanent_error' }],

    ['it threw a RetryAfterError', throttled, {}, {}, { outcome: 'rescheduled', failureReason: 'throttled', nextRunAt: now + 60 * second }],
    ['it threw a RetryAfterError of a day', threw(new RetryAfterError('1d')), {}, {}, { outcome: 'rescheduled', nextRunAt: now + 24 * hour }],
    ['it threw a RetryAfterError of over a day', threw(new RetryAfterError('25h')), {}, {}, { outcome: 'failed', failureReason: 'throttled', error: expect.stringMatching(/exceeds both a day.*caused by: RetryAfterError/s) as never }],
    ['it threw a RetryAfterError of two days, and the cap is longer', threw(new RetryAfterError('2d')), {}, { policy: aPolicy({ cap: '3d' }) }, { outcome: 'rescheduled', nextRunAt: now + 48 * hour }],
    ['it threw a RetryAfterError with a past time', threw(new RetryAfterError(new Date(0))), {}, {}, { outcome: 'rescheduled', nextRunAt: now }],
    ['it threw a RetryAfterError in its last attempt', throttled, last, {}, { outcome: 'failed', failureReason: 'throttled' }],
    ['it threw a RetryAfterError, and is never retried', throttled, {}, { policy: false }, { outcome: 'failed', failureReason: 'throttled' }],
    ['it threw a RetryAfterError beyond its lifetime', throttled, { retryUntil: now + second }, {}, { outcome: 'failed', failureReason: 'retry_lifetime_expired', error: expect.stringContaining('exceeds `retry.lifetime`') as never }],

    ['it snoozed', snoozed, {}, {}, { outcome: 'snoozed', nextRunAt: now + 300 * second }],
    ['it snoozed in its last attempt', snoozed, last, {}, { outcome: 'snoozed' }],
    ['it snoozed, and is never retried', snoozed, {}, { policy: false }, { outcome: 'snoozed' }],
    ['it snoozed beyond its lifetime', snoozed, { retryUntil: now }, {}, { outcome: 'snoozed' }],
    ['it snoozed beyond the latest storable time', threw(new SnoozeError(new Date(8.64e15))), {}, {}, { outcome: 'snoozed', nextRunAt: latestInstant }],
    ['it snoozed until a past time', threw(new SnoozeError(new Date(0))), {}, {}, { outcome: 'snoozed', nextRunAt: now }],

    ['it timed out', timedOut, {}, {}, { outcome: 'failed', failureReason: 'timeout' }],
    ['a cancel was requested, and it threw', cancelled, {}, {}, { outcome: 'interrupted', failureReason: 'cancel_requested' }],
    ['its payload was invalid', invalid, {}, {}, { outcome: 'failed', failureReason: 'payload_invalid' }],
    ['its payload was invalid, and it has attempts left', invalid, { attempt: 1 }, {}, { outcome: 'failed', failureReason: 'payload_invalid' }],

    ['its reference has 2,048 characters', returned('x'.repeat(2048)), {}, {}, { outcome: 'succeeded' }],
    ['its reference has 2,049 characters', returned('x'.repeat(2049)), {}, {}, { outcome: 'failed', failureReason: 'result_invalid' }],
    ['its reference has NUL', returned('a\u0000'), {}, {}, { outcome: 'failed', failureReason: 'result_invalid' }],
    ['its reference has a lone surrogate', returned('\ud800'), {}, {}, { outcome: 'failed', failureReason: 'result_invalid' }],
    ['it returned an object', returned({ ok: true }), {}, {}, { outcome: 'succeeded', resultRef: null }],
    ['it returned a number', returned(0), {}, {}, { outcome: 'succeeded', resultRef: null }],
    ['it returned false', returned(false), {}, {}, { outcome: 'succeeded', resultRef: null }],
    ['it returned an error', returned(new PermanentError('x')), {}, {}, { outcome: 'succeeded', resultRef: null }],
    ['it returned a revoked proxy', returned(revoked()), {}, {}, { outcome: 'succeeded', resultRef: null }],
  ]; // prettier-ignore

  test.each(rows)('%s', (_, outcome, attempt, context, expected) => {
    expect(decide(outcome, attempt, context)).toMatchObject(expected);
  });

  test('every settlement carries its attempt, token and last progress, and nothing else of the job', () => {
    const progress = { value: 40, message: 'half' };
    const address = { scope: 'acme', id: 'order-1', attempt: 1, token: anAttempt().token, progress };

    for (const [, outcome, , context] of rows) {
      const { outcome: word, ...rest } = decide(outcome, {}, { ...context, progress });
      const written = { resultRef: 0, failureReason: 0, error: 0, nextRunAt: 0 };

      expect(rest).toMatchObject(address);
      expect(Object.keys(rest).filter(key => !(key in address) && !(key in written))).toEqual([]);
      expect(['succeeded', 'failed', 'rescheduled', 'snoozed', 'interrupted']).toContain(word);
    }
  });

  test('every stored failure reason is one of the stable codes', () => {
    const reasons = rows.flatMap(([, outcome, attempt, context]) => {
      const settlement = decide(outcome, attempt, context);
      return 'failureReason' in settlement ? [settlement.failureReason] : [];
    });

    expect([...new Set(reasons)].filter(reason => !failureReasons.includes(reason))).toEqual([]);
    expect(new Set(reasons)).toEqual(
      new Set([
        'handler_error', 'attempts_exhausted', 'permanent_error', 'throttled', 'timeout', 'retry_lifetime_expired', 'payload_invalid', 'result_invalid', 'cancel_requested',
      ]),
    ); // prettier-ignore
  });

  test.each([broken, permanent, throttled, timedOut, cancelled, invalid])(
    'an error is written as text: %#',
    outcome => {
      expect(decide(outcome)).toMatchObject({ error: expect.stringMatching(/Error: .+\n {4}at /) });
    },
  );

  test('an invalid return value is not stored', () => {
    const settlement = decide(returned('secret\u0000'));

    expect(settlement).toMatchObject({
      error: expect.stringMatching(
        /^ResultInvalidError: A string that a handler returns must be .*, but it returned a string of 7 characters\./,
      ),
    });
    expect(JSON.stringify(settlement)).not.toContain('secret');
  });

  test('for any error and policy, the next run time is an integer that fits its column', () => {
    const errors = [
      new Error('x'), new RetryAfterError(0.5), new RetryAfterError('36525d'), new RetryAfterError(new Date(8.64e15)),
      new SnoozeError(0.0001), new SnoozeError('36525d'), new SnoozeError(new Date(-8.64e15)),
    ]; // prettier-ignore
    const policies = [
      {}, { base: 0, cap: 0 }, { base: '36525d', cap: '36525d', jitter: 1 }, { base: 0.3, factor: 1.1 }, { factor: Number.MAX_VALUE },
    ].map(policy => aPolicy(policy as object)); // prettier-ignore

    for (const error of errors) {
      for (const policy of policies) {
        for (const failureCount of [0, 1, 63, 64, 1100]) {
          const settlement = decide(threw(error), { failureCount }, { policy, random: 0.987654321 });
          const { nextRunAt = now } = settlement as { nextRunAt?: number };
          expect(Number.isSafeInteger(nextRunAt) && nextRunAt >= now && nextRunAt <= latestInstant).toBe(true);
        }
      }
    }
  });
});

function revoked(): object {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
}
