import { afterEach, expect, jest, test } from '@jest/globals';
import { PageSemaphore } from '../../src/dashboard/http/page-semaphore.ts';

afterEach(() => void jest.useRealTimers());

const never = () => new Promise<never>(() => {});

test('failed reads release their slots to the next ones', async () => {
  jest.useFakeTimers();
  const semaphore = new PageSemaphore();
  const fail = () => Promise.reject(new Error('gone'));

  const answers = await Promise.allSettled([fail, fail, async () => 'read'].map(read => semaphore.run(read)));

  expect(answers).toMatchObject([{ status: 'rejected' }, { status: 'rejected' }, { value: 'read' }]);
  expect(jest.getTimerCount()).toBe(0);
});

test('reads that never finish block the others for 15 seconds', async () => {
  jest.useFakeTimers();
  const semaphore = new PageSemaphore();
  let hasRead = false;
  [never, never, async () => (hasRead = true)].forEach(read => void semaphore.run(read));

  await jest.advanceTimersByTimeAsync(14_999);
  expect(hasRead).toBe(false);

  await jest.advanceTimersByTimeAsync(1);
  expect(hasRead).toBe(true);
});

test('a read is rejected with 503 when more than 200 are waiting', async () => {
  jest.useFakeTimers();
  const semaphore = new PageSemaphore();
  Array.from({ length: 202 }, () => void semaphore.run(never));

  await expect(semaphore.run(never)).rejects.toMatchObject({ status: 503 });
});
