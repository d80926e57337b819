import { expect, test } from '@jest/globals';
import { PermanentError } from '../../src/index.ts';
import type { StoredMessage } from '../../src/core/contracts/messages.ts';
import { freezeMessage } from '../../src/core/messages/message.ts';
import { resolveRelayOptions } from '../../src/relay/relay-options.ts';
import { Sender, groupsOf } from '../../src/relay/sender.ts';
import { ManualClock } from '../executor/support/manual-clock.ts';
import { aMessage } from './world.ts';
import { randomNumbers } from '../support/random.ts';

/** Sends messages one at a time, and returns which rejections were treated as an outage. */
async function sendEach(...messages: Array<{ readonly id: string; readonly failureCount?: number; error?: Error }>) {
  const clock = new ManualClock();
  let error: Error | undefined;
  const publish = async () => {
    if (error !== undefined) throw error;
  };
  const sender = new Sender({ clock, random: () => 0.5 }, resolveRelayOptions({ transport: { publish } }));
  const away: string[] = [];

  for (const { id, failureCount = 0, error: next } of messages) {
    error = next;
    const message: StoredMessage = {
      ...freezeMessage(aMessage({ id })),
      sendCount: 1,
      failureCount,
      createdAt: 0,
      wasAbandoned: false,
    };
    const sent = await sender.send(
      { token: 't', leaseUntil: clock.now() + 60_000_000, messages: [message] },
      () => true,
    );
    if (sent.outage !== null) away.push(id);
  }

  return away;
}

const error = new Error('rejected');

test('a single message that is rejected repeatedly counts failures', async () => {
  expect(await sendEach({ id: 'a', error }, { id: 'a', error }, { id: 'a', error })).toEqual([]);
});

test('two different messages rejected in a row mean an outage, until one is accepted', async () => {
  const rejected = ['a', 'b', 'c', 'a'].map(id => ({ id, error }));

  expect(await sendEach(...rejected, { id: 'd' }, { id: 'b', error })).toEqual(['b', 'c', 'a']);
});

test('messages rejected before and after a success count a failure, but only once per success', async () => {
  const rejected = ['a', 'b', 'c'].map(id => ({ id, error }));

  expect(await sendEach(...rejected, { id: 'd' }, ...rejected)).toEqual(['b', 'c']);
  expect(await sendEach(...rejected, { id: 'd' }, ...rejected, ...rejected)).toEqual(['b', 'c', 'a', 'b', 'c']);
});

test('a network error is an outage, also for the only pending message', async () => {
  const refused = new TypeError('fetch failed', { cause: Object.assign(new Error(), { code: 'ECONNREFUSED' }) });

  expect(await sendEach({ id: 'a', error: refused }, { id: 'a', error: refused })).toEqual(['a', 'a']);
});

test('in an outage, only a permanent error is a failure, however often a message has failed before', async () => {
  const often = { id: 'often', failureCount: 4, error };
  const refused = { id: 'refused', error: new PermanentError('no') };

  expect(await sendEach({ id: 'a', error }, often, refused, { id: 'b', error })).toEqual(['often', 'b']);
});

const messages = (count: number, failureCount: number) => Array.from({ length: count }, () => ({ failureCount }));
const random = randomNumbers(3);

test('messages that never failed are batched together, and batches shrink as failures grow', () => {
  const given = [...messages(3, 9), ...messages(200, 1), ...messages(297, 0)];

  expect(groupsOf(given, 500, random).map(({ length }) => length)).toEqual([297, 83, 83, 34, 1, 1, 1]);
});

test('each message is in one group', () => {
  const given = [...messages(120, 1), ...messages(120, 2), ...messages(20, 3)];
  const grouped = groupsOf(given, 500, random).flat();

  expect(new Set(grouped)).toEqual(new Set(given));
  expect(grouped).toHaveLength(given.length);
});

test('a message that always kills its process is isolated before it and the others have failed ten times', () => {
  const poison = { failureCount: 0 };
  let waiting = [...messages(499, 0), poison];

  for (let crashes = 0; crashes < 8; crashes++) {
    const groups = groupsOf(waiting, 500, random);
    const fatal = groups.findIndex(group => group.includes(poison));
    // Messages sent earlier are done; all others in the batch fail with it.
    waiting = groups.slice(fatal).flat();
    waiting.forEach(message => message.failureCount++);
  }

  expect(poison.failureCount).toBe(8);
  expect(waiting.length).toBeLessThan(20);
});
