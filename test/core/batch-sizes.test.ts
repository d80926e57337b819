import { expect, test } from '@jest/globals';
import { DeadlockException } from '@mikro-orm/core';
import { BatchSizes, type Split } from '../../src/core/job/batch-sizes.ts';
import { ManualTime } from '../unit-of-work/manual-time.ts';

const deadlock = { error: new DeadlockException(new Error('planned')) };
const timeout = { hasTimedOut: true };

function aHandler() {
  const time = new ManualTime();
  const sizes = new BatchSizes(time);
  const size = () => sizes.of('book', 64);
  /** A full batch that fails after a second. */
  const fail = (split: Partial<Split>) => {
    const batch = { members: size(), startedAt: time.now(), error: new Error('planned'), hasTimedOut: false };
    time.advance(1000);
    sizes.split('book', 64, { ...batch, ...split });
    return size();
  };

  return { time, sizes, size, fail };
}

test.each([
  ['deadlocks', deadlock],
  ['wrapped deadlocks', { error: new Error('wrapped', { cause: deadlock.error }) }],
])('repeated %s reduce the size of their handler, down to one', (_, split) => {
  const { fail, sizes } = aHandler();

  expect([fail(split), fail(split), fail(split), fail(split), fail(split)]).toEqual([64, 16, 4, 1, 1]);
  expect(sizes.of('other', 64)).toBe(64);
});

test('repeated timeouts reduce the size down to two, and restore it if even pairs time out', () => {
  const { fail } = aHandler();

  expect(Array.from({ length: 6 }, () => fail(timeout))).toEqual([64, 16, 4, 2, 64, 16]);
});

test('timeouts of batches far below the size change nothing', () => {
  const { fail } = aHandler();

  expect([16, 16, 17, 17].map(members => fail({ ...timeout, members }))).toEqual([64, 64, 64, 16]);
});

test.each([
  ['timeouts', 0, 64, timeout],
  ['timeouts', 25, 40, timeout],
  ['timeouts', 500, 4, timeout],
  ['deadlocks', 0, 4, deadlock],
])('after %s, a batch of four that commits in %i ms leaves a size of %i', (_, ms, expected, split) => {
  const { fail, sizes, size, time } = aHandler();
  [split, split, split].forEach(fail);
  const startedAt = time.now();
  time.advance(ms);
  sizes.committed('book', 4, startedAt);

  expect(size()).toBe(expected);
});

test('the size doubles after ten times the lost time, up to the configured one', () => {
  const { fail, time, size } = aHandler();
  [deadlock, deadlock].forEach(fail);

  expect([10_000, 10_000, 10_000, -60_000].map(ms => (time.advance(ms), size()))).toEqual([32, 64, 64, 64]);
});

test('other errors change nothing, even one that is its own cause', () => {
  const { fail } = aHandler();
  const error = new Error('circular');
  error.cause = error;

  expect([fail({}), fail({ error }), fail({ error: null })]).toEqual([64, 64, 64]);
});

test.each([
  ['timeouts are one incident', timeout, [64, 64, 64]],
  ['deadlocks count each', deadlock, [64, 16, 4]],
])('overlapping %s', (_, cause, expected) => {
  const { fail, time } = aHandler();
  const split = { ...cause, startedAt: time.now() };

  expect([fail(split), fail(split), fail(split)]).toEqual(expected);
});

test('after any number of deadlocks, pairs are tried again within 20 s', () => {
  const { fail, time, size } = aHandler();
  const split = { ...deadlock, startedAt: time.now() };
  Array.from({ length: 10 }, () => fail(split));

  expect([19_000, 1000].map(ms => (time.advance(ms), size()))).toEqual([1, 2]);
});

test('rare deadlocks change nothing', () => {
  const { fail, time } = aHandler();
  fail(deadlock);
  time.advance(10_000);

  expect(fail(deadlock)).toBe(64);
});

test('the timeout of a batch that was formed before a reduction causes no further one', () => {
  const { fail } = aHandler();
  [timeout, timeout].forEach(fail);

  expect(fail({ ...timeout, members: 64 })).toBeGreaterThanOrEqual(16);
});

test.each([
  ['timeouts', 64, 64, timeout],
  ['timeouts', 63, 16, timeout],
  ['deadlocks', 64, 16, deadlock],
])('two %s around a commit of %i members leave a size of %i', (_, members, expected, split) => {
  const { fail, sizes, time } = aHandler();
  fail(split);
  sizes.committed('book', members, time.now());

  expect(fail(split)).toBe(expected);
});
