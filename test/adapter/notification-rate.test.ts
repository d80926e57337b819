import { expect, test } from '@jest/globals';
import { runnerOf } from '../../src/adapter/sql/statement.ts';
import { Notifications } from '../../src/adapter/notifications/notifications.ts';
import { nextTurn } from '../../src/core/loops/waiting.ts';
import { Log } from '../executor/support/log.ts';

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
    connect: async () => null,
    sender: 'here',
    onHint: () => {},
    table: async () => 'public.durable_job',
    logger: new Log(),
  });

  return { notifications, sent };
}
