import { expect, test } from '@jest/globals';
import type { OutgoingMessage } from '../../src/core/messages/transport.ts';
import { BatchSize, publishBatch } from '../../src/relay/publish-batch.ts';
import { Rejections } from '../../src/relay/rejections.ts';
import { randomNumbers } from '../support/random.ts';

const messages = Array.from({ length: 500 }, (_, index) => ({ id: `m-${index}`, document: '{}' }) as OutgoingMessage);
const random = () => 0.5;

function receiver(isRejected: (ids: readonly string[]) => boolean, maxCalls = Infinity, error = new Error('rejected')) {
  const calls: string[][] = [];
  const call = async (group: readonly OutgoingMessage[]) => {
    const ids = group.map(({ id }) => id);
    calls.push(ids);
    return isRejected(ids) ? { error, isSlow: false } : { answers: group.map(() => undefined), elapsedMs: 1 };
  };
  const [rejections, size] = [new Rejections(), new BatchSize(500, 15_000)];
  const isOwnFailure = () => !rejections.areSeveral;
  const mayCall = () => calls.length < maxCalls;

  return { calls, call, mayCall, isOwnFailure, rejectsOnlyInOutage: false, rejections, size, random };
}

const was = (deliveries: ReadonlyMap<string, { readonly was: string }>, what: string) => {
  return [...deliveries].filter(([, delivery]) => delivery.was === what).map(([id]) => id);
};

test('a message that breaks its batch is isolated in about twenty calls, and the others are sent', async () => {
  for (const bad of ['m-0', 'm-249', 'm-251', 'm-499']) {
    const parts = receiver(ids => ids.includes(bad));
    const { deliveries, outage } = await publishBatch(messages, parts);

    expect(outage).toBeNull();
    expect(was(deliveries, 'refused')).toEqual([bad]);
    expect(was(deliveries, 'taken')).toHaveLength(499);
    expect(parts.calls.length).toBeLessThanOrEqual(22);
  }
});

test('if a single message is rejected too, an outage is assumed after two calls, and no failure is counted', async () => {
  const parts = receiver(() => true);
  const { deliveries, outage } = await publishBatch(messages, parts);

  expect(outage?.error).toEqual(new Error('rejected'));
  expect(parts.calls.map(({ length }) => length)).toEqual([500, 1]);
  expect(was(deliveries, 'unknown')).toHaveLength(500);
});

test('a connection lost mid-batch counts a failure for at most one healthy message', async () => {
  const random = randomNumbers(7);

  for (let round = 0; round < 50; round++) {
    const lastCall = 3 + Math.floor(random() * 15);
    const lost = Object.assign(new Error('lost'), { code: 'ECONNRESET' });
    const parts = receiver(ids => ids.includes('m-77') || parts.calls.length > lastCall, Infinity, lost);
    const { deliveries } = await publishBatch(messages, parts);

    expect(was(deliveries, 'refused').filter(id => id !== 'm-77').length).toBeLessThanOrEqual(1);
    expect(was(deliveries, 'taken').length + was(deliveries, 'unknown').length).toBeGreaterThanOrEqual(498);
  }
});

test('an outage of a built-in transport that returns after one successful call counts no failures', async () => {
  let count = 0;
  const parts = { ...receiver(() => ++count !== 3), isOwnFailure: () => false, rejectsOnlyInOutage: true };
  await publishBatch(messages, parts);
  await publishBatch(messages.slice(0, 1), parts);
  const { deliveries, outage } = await publishBatch(messages.slice(1), parts);

  expect(outage).not.toBeNull();
  expect(was(deliveries, 'unknown')).toHaveLength(499);
  expect(parts.calls.length).toBeLessThan(10);
});

test('if one destination of a built-in transport is down while another works, its messages back off', async () => {
  const other = { ...messages[0]!, id: 'other', destination: 'up' };
  const parts = { ...receiver(ids => !ids.includes('other')), isOwnFailure: () => false, rejectsOnlyInOutage: true };
  await publishBatch(messages, parts);
  await publishBatch([other], parts);
  const { deliveries, outage } = await publishBatch(messages, parts);

  expect(outage).toBeNull();
  expect(was(deliveries, 'refused')).toHaveLength(500);
});

test('a message that breaks the calls of a built-in transport does not hold up the others', async () => {
  const parts = { ...receiver(ids => ids.includes('m-77')), isOwnFailure: () => false, rejectsOnlyInOutage: true };
  const { deliveries } = await publishBatch(messages, parts);

  expect(was(deliveries, 'taken')).toHaveLength(499);
});

test('a message that is sent alone and rejected has failed', async () => {
  const { deliveries, outage } = await publishBatch(
    messages.slice(0, 1),
    receiver(() => true),
  );

  expect(outage).toBeNull();
  expect(was(deliveries, 'refused')).toEqual(['m-0']);
});

test('without time for another call, the remaining messages are not sent and count no failure', async () => {
  expect(
    was(
      (
        await publishBatch(
          messages,
          receiver(() => true, 0),
        )
      ).deliveries,
      'unsent',
    ),
  ).toHaveLength(500);

  const { deliveries } = await publishBatch(
    messages,
    receiver(ids => ids.includes('m-1'), 4),
  );
  expect(was(deliveries, 'refused')).toEqual([]);
  expect(was(deliveries, 'unsent')).toEqual([]);
});

test.each([
  [150, 100],
  [1000, 30],
  [5000, 9],
])('a transport that takes %i ms per message gets at most %i duplicates', async (eachMs, maxDuplicates) => {
  const parts = receiver(() => false);
  let arrived = 0;
  const call = async (group: readonly OutgoingMessage[]) => {
    const elapsedMs = group.length * eachMs;
    arrived += Math.min(group.length, 15_000 / eachMs);
    return elapsedMs > 15_000 ? { error: 'late', isSlow: true } : { answers: group.map(() => undefined), elapsedMs };
  };
  const { deliveries } = await publishBatch(messages, { ...parts, call });

  expect(was(deliveries, 'taken')).toHaveLength(500);
  expect(arrived - 500).toBeLessThanOrEqual(maxDuplicates);
  expect(parts.size.current * eachMs).toBeLessThanOrEqual(15_000);
});

test('a reduced batch size grows back when the transport is fast again', async () => {
  const parts = receiver(() => false);
  parts.size.tooSlow(8);
  await publishBatch(messages, parts);
  await publishBatch(messages, parts);

  expect(parts.calls.slice(0, 4).map(({ length }) => length)).toEqual([1, 2, 4, 8]);
  expect(parts.size.current).toBe(500);
});
