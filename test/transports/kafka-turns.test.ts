import { expect, test } from '@jest/globals';
import type { Assignment } from '../../src/transports/kafka/assignments.ts';
import { Turns } from '../../src/transports/kafka/turns.ts';

/** A member whose partitions have these lags. */
function memberWith(lags: number[], fetchWaitMs = 100) {
  const partitions = lags.map((_, partition) => ({ partition, turnAt: -Infinity }) as Assignment);
  const config = { 'fetch.queue.backoff.ms': 50, 'fetch.wait.max.ms': fetchWaitMs };
  const turns = new Turns(config, ({ partition }) => lags[partition]!);
  const waiting = () => partitions.filter(each => turns.isWaiting(each)).map(({ partition }) => partition);
  let now = 0;

  return {
    isOverAfter: (ms: number) => turns.isOver(now + ms),
    poll(partition: number, count: number, isQueueEmpty = false) {
      now++;
      for (let n = 0; n < count; n++) turns.onRecord(partitions[partition]!, 1, now);
      turns.onPoll(count, isQueueEmpty, now);
    },
    /** Returns the partitions that wait. */
    end: () => (turns.end(partitions, (now += 2000)), waiting()),
    suspend: () => (turns.suspend(), waiting()),
    isStepPlanned: () => turns.stepAt < Infinity,
    step: () => turns.step((now = turns.stepAt))?.partition,
  };
}

test.each([
  [500, 100, 1500],
  [499, 100, 10_000],
  [500, 900, 7000],
])('a turn of %d records, with fetches that wait %d ms, lasts %d ms', (count, fetchWaitMs, ms) => {
  const member = memberWith([9000, 0], fetchWaitMs);
  member.poll(0, count);

  expect([member.isOverAfter(ms - 1), member.isOverAfter(ms)]).toEqual([false, true]);
});

test.each([
  ['a single partition', [9000], []],
  ['lags that take half a turn', [100, 0, 200], []],
  ['a backlog', [100, 9000, 200], [1]],
  ['lags that add up to a backlog', [200, 100, 201], [2]],
])('with %s, the right partitions wait', (_, lags, expected) => {
  const member = memberWith(lags);
  member.poll(0, 600);

  expect(member.end()).toEqual(expected);
});

test('the backlogs get their turns one after another, although the first is always read too', () => {
  const member = memberWith([9000, 9000, 9000, 9000]);
  const order = Array.from({ length: 6 }, () => {
    member.poll(0, 600);
    member.end();
    const next = member.step()!;
    member.poll(next, 10);
    return next;
  });

  expect(order).toEqual([1, 2, 3, 1, 2, 3]);
});

test('no backlog resumes while the known records of the quiet partitions keep coming', () => {
  const member = memberWith([9000, 30]);
  member.poll(0, 600);
  member.end();
  member.poll(1, 0, true);
  member.poll(1, 20, true);
  expect(member.isStepPlanned()).toBe(false);

  member.poll(1, 10, true);
  expect(member.step()).toBe(0);
});

test.each([
  ['keeps running if the queue was empty', true, [0]],
  ['waits again if the queue was full', false, [0, 1]],
])('a backlog that delivers nothing in its turn %s', (_, isQueueEmpty, expected) => {
  const member = memberWith([9000, 9000]);
  member.poll(0, 600);
  member.end();
  member.step();
  member.poll(0, 0, isQueueEmpty);
  member.step();
  member.poll(0, 600);

  expect(member.end()).toEqual(expected);
});

test("backlogs that have only waited for another's slow fetch wait again, so that the quiet partitions are fetched alone", () => {
  const member = memberWith([9000, 9000, 9000]);
  for (let turn = 0; turn < 2; turn++) {
    member.poll(0, 600);
    member.end();
    member.step();
    member.poll(0, 0, true);
    member.step();
  }
  member.poll(1, 600);

  expect(member.end()).toEqual([0, 1, 2]);
});

test('while a turn is suspended, the quiet partitions wait too, so that they take nothing from the backlogs', () => {
  const member = memberWith([9000, 0]);
  member.poll(0, 600);

  expect([member.suspend(), member.isStepPlanned(), member.end()]).toEqual([[0, 1], false, [0]]);
});

test('after the quiet partitions have taken two whole turns, they skip one, and then go first again', () => {
  const lags = [9000, 8];
  const member = memberWith(lags);
  member.poll(0, 600);
  expect(member.end()).toEqual([0]);
  // These were fetched before its pause.
  member.poll(0, 2);
  member.poll(1, 600);
  expect(member.end()).toEqual([0]);
  member.poll(1, 600);
  expect([member.isStepPlanned(), member.end(), member.step()]).toEqual([false, [0, 1], 0]);

  member.poll(0, 600);
  lags[1] = 500;
  expect(member.end()).toEqual([0]);
});
