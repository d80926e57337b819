import { describe, expect, test } from '@jest/globals';
import { InvalidOptionError } from '../../src/core/basics/errors.ts';
import { resolveOnce, waitForKeyMs } from '../../src/core/attempts/once-options.ts';

const work = async () => {};
const ttl = '1h' as const;

describe('the input of job.once()', () => {
  test('is a key, a ttl and a callback; the key is held for a day by default', () => {
    expect(resolveOnce('k', { ttl }, work)).toEqual({ ttlMs: 3_600_000, claimTtlMs: 86_400_000 });
    expect(resolveOnce('k', { ttl: 1, claimTtl: '5m' }, work)).toEqual({ ttlMs: 1, claimTtlMs: 300_000 });
  });

  test.each(['x'.repeat(255), ' ', '🦊', 'a\nb'])('accepts the key %j', key => {
    expect(() => resolveOnce(key, { ttl }, work)).not.toThrow();
  });

  test.each([
    ['key', '', { ttl }, work],
    ['key', 'x'.repeat(256), { ttl }, work],
    ['key', 'a\u0000', { ttl }, work],
    ['key', '\ud800', { ttl }, work],
    ['key', undefined, { ttl }, work],
    ['key', 5, { ttl }, work],
    ['options', 'k', undefined, work],
    ['options', 'k', '1h', work],
    ['ttl', 'k', {}, work],
    ['ttl', 'k', { ttl: 0 }, work],
    ['ttl', 'k', { ttl: 0.9 }, work],
    ['ttl', 'k', { ttl: -1 }, work],
    ['ttl', 'k', { ttl: NaN }, work],
    ['ttl', 'k', { ttl: '36526d' }, work],
    ['ttl', 'k', { ttl: 'soon' }, work],
    ['claimTtl', 'k', { ttl, claimTtl: 0 }, work],
    ['claimTtl', 'k', { ttl, claimTtl: null }, work],
    ['tll', 'k', { ttl, tll: '1h' }, work],
    ['work', 'k', { ttl }, undefined],
    ['work', 'k', { ttl }, Promise.resolve()],
  ])('is rejected with the option name %s (%#)', (option, key, options, given) => {
    const resolve = () => resolveOnce(key, options as never, given);

    expect(resolve).toThrow(InvalidOptionError);
    expect(resolve).toThrow(expect.objectContaining({ option }));
  });
});

test('a job waiting for a result is retried after 2 s, doubling with each attempt up to a minute', () => {
  expect([1, 2, 3, 4, 5, 6, 7, 1_000_000].map(waitForKeyMs)).toEqual([
    2000, 4000, 8000, 16_000, 32_000, 60_000, 60_000, 60_000,
  ]);
});
