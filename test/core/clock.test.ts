import { expect, test } from '@jest/globals';
import {
  CreationClock,
  systemClock,
  dateOf,
  latestInstant,
  microsOf,
  microsOfMs,
} from '../../src/core/basics/clock.ts';

const second = 1_000_000;

function clockAt(start: number) {
  const wall = { time: start, now: () => wall.time };
  return { wall, creation: new CreationClock(wall) };
}

test('the system clock is the wall time of the process in whole microseconds', () => {
  const before = Date.now() * 1000;
  const now = systemClock.now();

  expect(now).toBeGreaterThanOrEqual(before);
  expect(now).toBeLessThanOrEqual(Date.now() * 1000);
  expect(Number.isSafeInteger(now)).toBe(true);
});

test('the first creation time is the wall time, at the epoch too', () => {
  expect(clockAt(0).creation.next()).toBe(0);
  expect(clockAt(5 * second).creation.next()).toBe(5 * second);
});

test('simultaneous creation times are strictly increasing, a microsecond apart', () => {
  const { creation } = clockAt(second);

  expect([creation.next(), creation.next(), creation.next()]).toEqual([second, second + 1, second + 2]);
});

test('creation times follow the wall time as it advances', () => {
  const { wall, creation } = clockAt(second);
  creation.next();
  creation.next();

  wall.time = second + 1000;

  expect(creation.next()).toBe(second + 1000);
});

test('after a wall clock was set back by less than a second, creation times still increase', () => {
  const { wall, creation } = clockAt(10 * second);
  creation.next();

  wall.time -= second - 1;

  expect(creation.next()).toBe(10 * second + 1);
});

test('after a wall clock was set back by a second or more, creation times follow it', () => {
  const { wall, creation } = clockAt(10 * second);
  creation.next();

  wall.time -= second;

  expect(creation.next()).toBe(9 * second);
});

test('creation times never run more than a second ahead of the wall time', () => {
  const { wall, creation } = clockAt(second);
  let farthest = 0;

  for (let count = 0; count < 1_000_010; count++) {
    farthest = Math.max(farthest, creation.next() - wall.time);
  }

  expect(farthest).toBe(second);
});

test('every accepted timestamp is a safe integer of microseconds', () => {
  expect(Number.isSafeInteger(latestInstant)).toBe(true);
  expect(dateOf(latestInstant)).toEqual(new Date('2255-01-01T00:00:00Z'));
});

test('a Date survives the round trip', () => {
  const instant = new Date('2026-11-30T12:34:56.789Z');

  expect(microsOf(instant)).toBe(1_796_042_096_789_000);
  expect(dateOf(microsOf(instant))).toEqual(instant);
});

test('a timestamp is rounded down to the millisecond in a Date', () => {
  expect(dateOf(1_999)).toEqual(new Date(1));
});

test('milliseconds become whole microseconds', () => {
  expect(microsOfMs(1.0006)).toBe(1001);
  expect(microsOfMs(0.1 + 0.2)).toBe(300);
});
