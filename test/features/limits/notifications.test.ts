import { expect, test } from '@jest/globals';
import { ended } from '../../adapter/store/given.ts';
import { forEachStore, keyed, type KeyedQueue } from './keyed-queue.ts';

const ordered = keyed({ ordered: true });
const a1 = { scope: '', id: 'a1' };

forEachStore(queue => {
  const start = async () => void (await (await queue.worker(ordered)).claim());
  const interrupt = async () => {
    await start();
    await queue.store.recover([queue.attempts.get('a1')!], { requeue: 'never', reason: 'lease_lapsed' });
  };

  test.each<[string, () => Promise<unknown>, () => Promise<unknown>]>([
    ['succeeds', start, () => queue.end('a1')],
    ['fails', start, () => queue.end('a1', attempt => ended(attempt, 'failed'))],
    ['is released', start, () => queue.store.release([queue.attempts.get('a1')!])],
    ['is cancelled before it starts', async () => {}, () => queue.jobs.cancel('a1')],
    ['is marked as succeeded', interrupt, () => queue.store.markSucceeded(a1, { resultRef: null })],
    ['is purged', interrupt, () => queue.store.purge([a1], ['interrupted'])],
  ])('executors are told of room when the first job of a key %s', async (_, arrange, act) => {
    await queue.submit(ordered, 'a1 a2');
    await arrange();

    expect(await hintsDuring(queue, act)).toContain('room');
  });

  test('executors are told of room when the first job of a key is cancelled with its parent', async () => {
    await queue.submit(ordered, 'free1');
    await queue.submit(ordered, 'a1', { after: [{ scope: '', id: 'free1' }] });
    await queue.submit(ordered, 'a2');

    expect(await hintsDuring(queue, () => queue.jobs.cancel('free1'))).toContain('room');
  });

  test('a job without a key makes no room', async () => {
    await queue.submit(ordered, 'free1');
    await start();

    expect(await hintsDuring(queue, () => queue.end('free1'))).toEqual([]);
  });
});

async function hintsDuring({ store }: KeyedQueue, act: () => Promise<unknown>): Promise<string[]> {
  const kinds: string[] = [];
  const unsubscribe = store.subscribe(({ kind }) => void kinds.push(kind));
  await act();
  await unsubscribe();

  return kinds;
}
