import { expect, test } from '@jest/globals';
import { groupsOf } from '../../src/relay/sender.ts';
import { randomNumbers } from '../support/random.ts';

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
