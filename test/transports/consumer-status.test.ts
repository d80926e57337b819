import { expect, test } from '@jest/globals';
import { MessagingProblems } from '../../src/core/events/problems.ts';
import { ConsumerStatus } from '../../src/transports/held/consumer-status.ts';
import { Log } from '../executor/support/log.ts';

function create() {
  const log = new Log();
  const problems = new MessagingProblems();
  const status = new ConsumerStatus({ broker: 'NATS', queue: 'billing', logger: log }, problems.reporter());

  return { status, log, health: () => problems.current.map(({ message }) => message) };
}

test('a consumer is blocked until its last cause has ended, and logs each reason once', () => {
  const { status, log, health } = create();
  status.blocked('a', 'too large');
  status.blocked('b', 'too large');
  status.blocked('broker', 'no leader');
  status.blocked('broker', 'no leader');
  status.blocked('a', null);
  status.blocked('b', null);
  expect(log.of('consumer_blocked').map(({ reason }) => reason)).toEqual(['too large', 'no leader']);
  expect(health()).toEqual([expect.stringContaining('no leader')]);

  status.blocked('broker', null);
  expect(health()).toEqual([]);
});

test('a consumer is full until both limits have room, and logs each once', () => {
  const { status, log, health } = create();
  status.full('consumer', 'too many wait', 1000);
  status.full('consumer', 'too many wait', 1001);
  status.full('broker', '`prefetch`', 1001);
  status.full('consumer', null, 10);
  expect(log.of('consumer_full')).toHaveLength(2);
  expect(health()).toEqual([expect.stringContaining('`prefetch`')]);

  status.full('broker', null, 10);
  expect(health()).toEqual([]);
});

test('a failed connect is logged once for each new reason', () => {
  const { status, log } = create();
  for (const reason of ['refused', 'refused', 'denied']) status.connectFailed(reason);

  expect(log.of('consumer_connect_failed').map(({ error }) => error)).toEqual(['refused', 'denied']);
});

test('a limit on batches is logged once for each option', () => {
  const { status, log } = create();
  for (const option of ['prefetch', 'groupBy', 'prefetch']) status.batchLimited('billing', option, 'too low');

  expect(log.of('batch_limited').map(({ option }) => option)).toEqual(['prefetch', 'groupBy']);
});

test('of many short pauses, only the first and its end are logged', () => {
  const { status, log } = create();
  for (let count = 0; count < 3; count++) {
    status.paused('m', new Error('down'));
    status.resumed();
  }

  expect(log.entries.map(({ event }) => event)).toEqual(['message_not_handled', 'consumer_resumed']);
});

test('each message that could not be listed is named once', () => {
  const { status, log } = create();
  for (const ids of [[], ['a'], ['a', 'b'], ['b']]) status.notStored(ids);

  expect(log.of('stop_incomplete').map(({ messageIds }) => messageIds)).toEqual([['a'], ['b']]);
});
