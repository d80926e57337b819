import { describe, expect, test } from '@jest/globals';
import { classify } from '../../src/core/attempts/settlement.ts';
import { InvalidSubmissionError } from '../../src/core/basics/errors.ts';
import {
  KeyInProgressError,
  PermanentError,
  ResultInvalidError,
  RetryAfterError,
  SnoozeError,
} from '../../src/core/basics/handler-errors.ts';
import { now } from './builders.ts';

const minute = 60_000_000;
const transient = { kind: 'transient' };
const permanent = { kind: 'permanent', freesKey: true };
const refuse = () => {
  throw new Error('a trap');
};

describe('library errors', () => {
  test('a PermanentError is permanent', () => {
    expect(classify(new PermanentError('declined'), now)).toEqual(permanent);
  });

  test.each([
    ['milliseconds', 60_000, now + minute],
    ['a duration', '1m' as const, now + minute],
    ['an instant', new Date((now + minute) / 1000), now + minute],
    ['an instant that has passed', new Date(0), now],
    ['no time at all', 0, now],
  ])('a RetryAfterError with %s is throttled until then, and a SnoozeError is snoozed', (_, delay, at) => {
    expect(classify(new RetryAfterError(delay), now)).toEqual({ kind: 'throttled', at });
    expect(classify(new SnoozeError(delay), now)).toEqual({ kind: 'snoozed', at });
  });

  test('a KeyInProgressError is snoozed for its delay', () => {
    const error = new KeyInProgressError({ scope: '', id: 'a' }, 'key', 60_000);

    expect(classify(error, now)).toEqual({ kind: 'snoozed', at: now + minute });
    expect(classify(new Error('wrapped', { cause: error }), now)).toEqual({ kind: 'snoozed', at: now + minute });
  });

  test('a ResultInvalidError is classified as result_invalid', () => {
    expect(classify(new ResultInvalidError('too long'), now)).toEqual({ kind: 'result_invalid' });
  });

  test('a Date is copied when the error is created', () => {
    const instant = new Date((now + minute) / 1000);
    const error = new RetryAfterError(instant);

    instant.setTime(NaN);

    expect(classify(error, now)).toEqual({ kind: 'throttled', at: now + minute });
  });

  test('a subclass is classified like its base class', () => {
    class CardDeclinedError extends PermanentError {}

    expect(classify(new CardDeclinedError('declined'), now)).toEqual(permanent);
  });

  test('other library errors get no special classification', () => {
    expect(classify(new InvalidSubmissionError('priority', 'be an integer'), now)).toEqual(transient);
  });

  test('an error from another copy of this package is recognised by its symbol', () => {
    const foreign = Object.assign(new Error('declined'), {
      code: 'PERMANENT',
      [Symbol.for('mikro-orm-jobs.error')]: true,
    });

    expect(classify(foreign, now)).toEqual(permanent);
  });

  test.each(['soon', NaN, -Infinity, new Date(NaN), undefined, null, { ms: 5 }])(
    'an error from another copy with the invalid delay %p is transient',
    delay => {
      const marked = { [Symbol.for('mikro-orm-jobs.error')]: true, code: 'SNOOZE', delay };

      expect(classify(marked, now)).toEqual(transient);
    },
  );

  test.each(['PERMANENT', 'permanent_error'])('a foreign error with the code %s is not a library error', code => {
    expect(classify(Object.assign(new Error('x'), { code, name: 'PermanentError' }), now)).toEqual(transient);
  });
});

describe('wrapped errors', () => {
  test('causes are inspected at any depth', () => {
    let error: Error = new PermanentError('declined');
    for (let depth = 0; depth < 50; depth++) {
      error = new Error('wrapped', { cause: error });
    }

    expect(classify(error, now)).toEqual(permanent);
  });

  test('the outermost library error decides', () => {
    const snoozed = new PermanentError('outer', { cause: new SnoozeError('1m') });
    const throttled = new Error('outer', {
      cause: new RetryAfterError('1m', 'busy', { cause: new PermanentError('inner') }),
    });

    expect(classify(snoozed, now)).toEqual(permanent);
    expect(classify(throttled, now)).toMatchObject({ kind: 'throttled' });
  });

  test('the first library error in an AggregateError decides', () => {
    const errors = [new Error('a'), new RetryAfterError('1m'), new PermanentError('b')];

    expect(classify(new AggregateError(errors), now)).toEqual({ kind: 'throttled', at: now + minute });
  });

  test('a shallower error takes precedence over a deeper one', () => {
    const deeper = new Error('a', { cause: new PermanentError('deeper') });

    expect(classify(new AggregateError([deeper, new SnoozeError('1m')]), now)).toMatchObject({ kind: 'snoozed' });
  });
});

describe('any other thrown value is transient', () => {
  const circular = new Error('circular');
  circular.cause = new Error('inner', { cause: circular });
  const { proxy: revoked, revoke } = Proxy.revocable({}, {});
  revoke();

  test.each<[string, unknown]>([
    ['undefined', undefined],
    ['null', null],
    ['a string', 'PERMANENT'],
    ['a number', 0],
    ['a BigInt', 1n],
    ['a symbol', Symbol.for('mikro-orm-jobs.error')],
    ['a plain object', { code: 'PERMANENT' }],
    ['a TypeError', new TypeError('x is not a function')],
    ['an AbortError of its own', new DOMException('aborted', 'AbortError')],
    ['circular causes', circular],
    ['a proxy whose traps throw', new Proxy({}, { get: refuse, has: refuse, getPrototypeOf: refuse })],
    ['a proxy that has everything', new Proxy({}, { has: () => true, get: () => undefined })],
    ['a proxy of a function', new Proxy(refuse, { get: refuse, has: refuse })],
    ['a revoked proxy', revoked],
    ['a cause that throws', Object.defineProperty(new Error('x'), 'cause', { get: refuse })],
    ['errors that are not an array', Object.assign(new Error('x'), { errors: { length: 1e9 } })],
    ['an endless graph', endless()],
  ])('%s', (_, thrown) => {
    expect(classify(thrown, now)).toEqual(transient);
  });

  test('a getter that throws hides only its own property', () => {
    const broken = Object.defineProperty(new Error('x'), 'cause', { get: refuse });

    expect(classify(new AggregateError([broken, new PermanentError('y')]), now)).toEqual(permanent);
  });
});

function endless(): object {
  return { get errors() { return Array.from({ length: 100 }, endless); } }; // prettier-ignore
}
