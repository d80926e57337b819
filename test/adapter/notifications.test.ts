import { expect, test } from '@jest/globals';
import { hintsOf, payloadOf, Notifications } from '../../src/adapter/notifications/notifications.ts';
import { latestInstant } from '../../src/core/basics/clock.ts';
import type { Hint, NotifiedLane } from '../../src/core/contracts/claims.ts';
import { checkedName, checkedPriority } from '../../src/core/job/option-checks.ts';
import { dueLanesOf } from '../../src/core/rules/claim-rules.ts';
import { forSeeds, type Random } from '../support/property.ts';
import { runnerOf } from '../../src/adapter/sql/statement.ts';
import { nextTurn } from '../../src/core/loops/waiting.ts';
import { Log } from '../executor/support/log.ts';

const lane = { queue: 'mails', name: 'mail.send', version: '1', priority: 0, count: 1, since: 10, until: 20 };
const cancel: Hint = { kind: 'cancel', key: { scope: '', id: 'a' } };
const due = (...lanes: NotifiedLane[]): Hint => ({ kind: 'due', lanes });
const received = (...hints: Hint[]) => hintsOf(payloadOf('sender', hints), 'receiver');

test('a notification carries the lanes of its jobs, merged', () => {
  const urgent = { ...lane, priority: 5 };

  expect(received(due(lane), due({ ...lane, count: 2, since: 5, until: 15 }, urgent))).toEqual([
    due({ ...lane, count: 3, since: 5, until: 20 }, urgent),
  ]);
});

test('the lanes of new jobs span the due times of the queued ones', () => {
  const job = (dueAtMs: number, given = {}) => ({
    ...lane,
    state: 'queued' as const,
    nextRunAt: new Date(dueAtMs),
    ...given,
  });

  expect(dueLanesOf([job(5), job(2), job(9), job(4, { priority: 1 }), job(1, { state: 'awaiting' }), job(3)])).toEqual([
    { ...lane, count: 4, since: 2000, until: 9000 },
    { ...lane, priority: 1, since: 4000, until: 4000 },
  ]);
});

test('a notification without lanes makes executors poll', () => {
  expect(hintsOf('{"from":"other","cancel":[],"due":true}', 'receiver')).toEqual([{ kind: 'due' }]);
});

test('a notification has no lanes if some of its jobs may be anywhere', () => {
  expect(received(due(lane), { kind: 'due' }, due(lane))).toEqual([{ kind: 'due' }]);
});

test('a notification of messages carries their earliest due time, unless one is unknown or invalid', () => {
  const message = (since?: number): Hint => ({ kind: 'message', ...(since !== undefined && { since }) });

  expect(received(message(20), message(10), message(30))).toEqual([message(10)]);
  expect(received(message(20), message(), message(30))).toEqual([message()]);
  for (const messageSince of [undefined, '10', 1.5, -1, 1e99, null]) {
    expect(hintsOf(JSON.stringify({ from: 'other', message: true, messageSince }), 'receiver')).toEqual([message()]);
  }
  expect(JSON.parse(payloadOf('sender', [message(10)]))).toMatchObject({ message: true });
});

test('lanes that do not fit are dropped before cancel requests are', () => {
  const lanes = Array.from({ length: 100 }, (_, priority) => ({ ...lane, priority }));

  expect(received(due(...lanes), cancel)).toEqual([{ kind: 'due' }, cancel]);
});

test.each<[string, unknown]>([
  ['queue', ''],
  ['queue', 'a\u0000'],
  ['name', '\ud800'],
  ['name', 'n'.repeat(256)],
  ['version', 1],
  ['priority', 2 ** 31],
  ['priority', '0'],
  ['count', 0],
  ['since', -1],
  ['since', 0.5],
  ['until', 9],
  ['until', 1e300],
  ['until', undefined],
])('a lane with the %s %j makes executors poll, even beside a valid one', (field, value) => {
  const payload = JSON.stringify({ due: true, lanes: [lane, { ...lane, [field]: value }] });

  expect(hintsOf(payload, 'receiver')).toEqual([{ kind: 'due' }]);
});

test('any hints fit a NOTIFY, and arrive with all of their lanes or none', () =>
  forSeeds(300, random => {
    const lanes = random.array(1, 40, () => aLane(random)).map((each, priority) => ({ ...each, priority }));
    const payload = payloadOf('sender', [...lanes.map(each => due(each)), cancel]);

    expect(Buffer.byteLength(payload)).toBeLessThan(8000);
    expect([
      [due(...lanes), cancel],
      [{ kind: 'due' }, cancel],
    ]).toContainEqual(hintsOf(payload, 'receiver'));
  }));

test('a damaged payload never throws, and yields only lanes that a job could have', () =>
  forSeeds(2000, random => {
    const pieces = [
      '"',
      '-',
      '.5',
      'e99',
      '9999999999',
      '\\u0000',
      '\\ud800',
      'null',
      '[',
      ']',
      '{',
      '}',
      ',',
      '"x":1,',
    ];
    const whole = payloadOf('sender', [due(...random.array(1, 2, () => aLane(random, 3)))]);
    const damaged = random.array(1, 2, () => 0).reduce(text => random.mutate(text, pieces), whole);

    const lanes: NotifiedLane[] = hintsOf(damaged, 'receiver').flatMap(hint => ('lanes' in hint && hint.lanes) || []);

    for (const { queue, name, version, priority, count, since, until, ...others } of lanes) {
      [queue, name, version].forEach(text => checkedName('name', text));
      checkedPriority(priority);
      expect([count - 1, since, until! - since!].every(each => Number.isSafeInteger(each) && each! >= 0)).toBe(true);
      expect(others).toEqual({});
    }
  }));

function aLane(random: Random, maxLength = 60): NotifiedLane {
  const text = () => random.array(1, maxLength, () => random.oneOf(['a', '"', "'", '\\', '?', 'ü', '🙂'])).join('');
  const since = random.integer(0, latestInstant - 1000);

  return { ...lane, queue: text(), name: text(), count: random.integer(1, 5000), since, until: since + 1000 };
}

test('a process that keeps committing sends one notification per ten milliseconds', async () => {
  const { notifications, sent } = recorded();

  const began = performance.now();
  while (sent.length < 20) {
    notifications.send({ kind: 'due' });
    await nextTurn();
  }

  // The first pause is shorter, and timers may fire a millisecond early.
  expect(performance.now() - began).toBeGreaterThan(18 * 9);
});

test('a process whose limited jobs keep ending sends one notification per 50 milliseconds', async () => {
  const { notifications, sent } = recorded();

  const began = performance.now();
  while (sent.length < 6) {
    notifications.send({ kind: 'room' });
    await nextTurn();
  }

  expect(performance.now() - began).toBeGreaterThan(5 * 45);
});

test('room that is freed just after a notification is announced by the next', async () => {
  const { notifications, sent } = recorded();

  notifications.send({ kind: 'room' });
  notifications.send({ kind: 'room' });
  while (sent.length < 2) await nextTurn();

  expect(sent.map(payload => JSON.parse(payload).room)).toEqual([true, true]);
});

function recorded() {
  const sent: string[] = [];
  const notifications = new Notifications({
    run: () => runnerOf(async statement => (sent.push(String(statement.params[1])), [])),
    format: ({ sql }) => sql,
    connect: async () => null,
    sender: 'here',
    onHint: () => {},
    table: async () => 'public.durable_job',
    logger: new Log(),
  });

  return { notifications, sent };
}
