import { expect, test } from '@jest/globals';
import { InvalidOptionError } from '../../../src/core/basics/errors.ts';
import { until } from '../../support/until.ts';
import { forEachStore, keyed } from './keyed-queue.ts';

const two = keyed({ concurrency: 2 });
const twoAMinute = keyed({ rate: { max: 2, per: '1m' } }, 'call');

forEachStore(queue => {
  const listed = async (options = {}) => (await queue.jobs.limits.list(options)).map(({ key }) => key);

  test('a key that has no job yet can be overridden, and `set` replaces the whole override', async () => {
    const { limits } = queue.jobs;
    const rate = { max: 5, perMs: 60_000 };

    expect(await limits.set('a', { concurrency: 3, rate: { max: 5, per: '1m' } }, { actor: 'ann' })).toEqual({
      key: 'a',
      isPaused: false,
      limit: { concurrency: 3, rate, ordered: false },
      override: { concurrency: 3, rate },
      running: 0,
      full: null,
      nextStartAt: null,
      changedBy: 'ann',
      updatedAt: new Date(queue.at(0) / 1000),
    });
    expect((await limits.set('a', { concurrency: 4 })).override).toEqual({ concurrency: 4, rate: null });
    expect(await limits.set('a', null)).toMatchObject({ override: null, changedBy: null });
    expect(await listed()).toEqual([]);
  });

  test('a pause and an override leave each other alone', async () => {
    const { limits } = queue.jobs;
    await limits.set('a', { concurrency: 3 });

    expect(await limits.pause('a')).toMatchObject({ isPaused: true, override: { concurrency: 3 } });
    expect(await limits.set('a', { concurrency: 4 })).toMatchObject({ isPaused: true });
    expect(await limits.resume('a')).toMatchObject({ isPaused: false, override: { concurrency: 4 } });
  });

  test('an ordered key stores a concurrency, and still runs one job at a time', async () => {
    const ordered = keyed({ ordered: true });
    await queue.worker(ordered);
    await queue.submit(ordered, 'a1');

    expect(await queue.jobs.limits.set('a', { concurrency: 5 })).toMatchObject({
      limit: { concurrency: 1, ordered: true },
      override: { concurrency: 5 },
    });
  });

  test('changes with an actor are audited, with the key as target', async () => {
    const { limits, admin } = queue.jobs;
    const key = `audited'?$1"%_\\ \u{1F511}`;
    await limits.set(key, { rate: { max: 1, per: '1s' } }, { actor: 'ann' });
    queue.clock.advance(1);
    await limits.pause(key, { actor: 'ben' });
    await limits.pause(key);
    queue.clock.advance(1);
    await limits.resume(key, { actor: 'cy' });

    expect((await admin.audit({ targets: [key] })).entries).toMatchObject([
      { action: 'resume_key', actor: 'cy', scope: null, target: key },
      { action: 'pause_key', actor: 'ben' },
      { action: 'limit_key', actor: 'ann', details: { concurrency: null, rate: { max: 1, perMs: 1000 } } },
    ]);
    expect(await listed()).toEqual([key]);
  });

  test.each(['resume', 'set'] as const)('`%s` wakes an executor that waits for its next poll', async call => {
    const { limits } = queue.jobs;
    const hints: string[] = [];
    const unsubscribe = queue.store.subscribe(({ kind }) => void hints.push(kind));

    await (call === 'set' ? limits.set('a', null) : limits.resume('a'));

    await until(() => hints.length > 0);
    expect(hints).toEqual(['due']);
    await unsubscribe();
  });

  test('`list` has the full, paused and overridden keys, in pages', async () => {
    const worker = await queue.worker(two);
    await queue.submit(two, 'a1 b1 b2 e1 e2 free1 free2');
    await worker.claimAll();
    await queue.jobs.limits.pause('c');
    await queue.jobs.limits.set('d', { concurrency: 9 });
    await queue.jobs.limits.set('e', { concurrency: 3 });

    expect(await queue.jobs.limits.list()).toMatchObject([
      { key: 'b', full: 'concurrency', running: 2, limit: { concurrency: 2 }, override: null, updatedAt: null },
      { key: 'c', full: null, isPaused: true },
      { key: 'd', full: null },
      { key: 'e', full: null, running: 2, limit: { concurrency: 3 } },
    ]);
    expect(await listed({ limit: 2 })).toEqual(['b', 'c']);
    expect(await listed({ limit: 2, after: 'c' })).toEqual(['d', 'e']);
    expect(await listed({ after: 'e' })).toEqual([]);
  });

  test('`list` with `keys` has each of them once, whatever its status', async () => {
    const worker = await queue.worker(two);
    await queue.submit(two, 'a1');
    await worker.claimAll();
    await queue.jobs.limits.pause('b');

    expect(await queue.jobs.limits.list({ keys: ['unknown', 'a', 'a'] })).toMatchObject([
      { key: 'a', running: 1, full: null, limit: { concurrency: 2 } },
      { key: 'unknown', running: 0, limit: { concurrency: null, rate: null, ordered: false } },
    ]);
    expect(await listed({ keys: ['c', 'b', 'a'], after: 'a', limit: 1 })).toEqual(['b']);
    expect(await listed({ keys: [] })).toEqual([]);
  });

  test('`list` takes 1,000 keys with a rate', async () => {
    const keys = Array.from({ length: 1000 }, (_, n) => `k${n}x`);
    const worker = await queue.worker(twoAMinute);
    await queue.submit(twoAMinute, keys.flatMap((key, n) => (n % 4 === 0 ? `${key}1 ${key}2` : [])).join(' '));
    await worker.claimAll();

    const found = await queue.jobs.limits.list({ keys });

    expect(found).toHaveLength(1000);
    expect(found.filter(({ full }) => full === 'rate')).toHaveLength(250);
  });

  test('`list` has a key whose rate is used up while nothing runs or waits, until its next start', async () => {
    const worker = await queue.worker(twoAMinute);
    const nextStartAt = queue.in(60_000).notBefore;
    await queue.submit(twoAMinute, 'a1 b1');
    await worker.runInOrder();
    queue.clock.advance(10_000);
    await queue.submit(twoAMinute, 'a2');
    await worker.runInOrder();

    queue.clock.advance(49_999);
    expect(await queue.jobs.limits.list()).toMatchObject([{ key: 'a', full: 'rate', running: 0, nextStartAt }]);
    queue.clock.advance(1);
    expect(await listed()).toEqual([]);
  });

  test('bad input is refused, and changes nothing', async () => {
    const limits = queue.jobs.limits as unknown as Record<string, (...given: unknown[]) => Promise<unknown>>;
    const calls: Array<[option: string, method: string, ...given: unknown[]]> = [
      ['key', 'pause', ''],
      ['key', 'resume', 42],
      ['key', 'pause', 'a\0'],
      ['key', 'set', 'k'.repeat(129), null],
      ['limits', 'set', 'a'],
      ['limits', 'set', 'a', 5],
      ['limits', 'set', 'a', {}],
      ['ordered', 'set', 'a', { ordered: true }],
      ['concurrency', 'set', 'a', { concurrency: 0 }],
      ['concurrency', 'set', 'a', { concurrency: '2' }],
      ['rate', 'set', 'a', { rate: null }],
      ['rate.max', 'set', 'a', { rate: { max: 1.5, per: '1s' } }],
      ['rate.per', 'set', 'a', { rate: { max: 1, per: '2d' } }],
      ['actor', 'pause', 'a', { actor: '' }],
      ['keys', 'list', { keys: 'a' }],
      ['keys', 'list', { keys: [null] }],
      ['keys', 'list', { keys: Array<string>(1001).fill('a') }],
      ['after', 'list', { after: 1 }],
      ['limit', 'list', { limit: 1001 }],
      ['options', 'list', null],
    ];

    for (const [option, method, ...given] of calls) {
      const error = await limits[method]!(...given).catch((thrown: unknown) => thrown);
      expect(error).toBeInstanceOf(InvalidOptionError);
      expect(error).toMatchObject({ option });
    }
    expect(await listed()).toEqual([]);
  });
});
