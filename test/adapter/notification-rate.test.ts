import { expect, test } from '@jest/globals';
import { Notifications } from '../../src/adapter/notifications/notifications.ts';
import { nextTurn } from '../../src/core/loops/next-turn.ts';
import { Log } from '../executor/support/log.ts';

test('a process that keeps committing sends one notification per ten milliseconds', async () => {
  let sent = 0;
  const notifications = new Notifications({
    run: () => async () => (sent++, []),
    connect: async () => null,
    sender: 'here',
    onHint: () => {},
    table: async () => 'public.durable_job',
    logger: new Log(),
  });

  const began = performance.now();
  while (sent < 20) {
    notifications.send({ kind: 'due' });
    await nextTurn();
  }

  // The first pause is shorter, and timers may fire a millisecond early.
  expect(performance.now() - began).toBeGreaterThan(18 * 9);
});
