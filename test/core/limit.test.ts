import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { limitOf } from '../../src/core/job/limit.ts';
import { definedLimits, definitionsMetadata, limitLookup } from '../../src/core/rules/executor-metadata.ts';
import { defineJob, InvalidOptionError, InvalidSubmissionError, type LimitOptions } from '../../src/index.ts';

const withLimit = (limit: unknown, name = 'sync') =>
  defineJob<unknown>()({ name, limit: limit as LimitOptions<unknown> });
const keyOf = (key: () => unknown) => withLimit({ key }).create(null).limitKey;
const rate = { max: 2, per: '1s' } as const;

function errorOf(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return error;
  }
}

describe('the `limit` option', () => {
  test.each<[string, unknown]>([
    ['limit', null],
    ['limit', 2],
    ['limit', {}],
    ['limit', { ordered: false, key: undefined }],
    ['limit.max', { max: 2 }],
    ['limit.key', { key: 'shop' }],
    ['limit.ordered', { ordered: 1 }],
    ['limit.concurrency', { concurrency: 0 }],
    ['limit.concurrency', { concurrency: 1.5 }],
    ['limit.concurrency', { concurrency: null }],
    ['limit.concurrency', { concurrency: 1_000_001 }],
    ['limit.concurrency', { concurrency: 2, ordered: true }],
    ['limit.rate', { rate: 5 }],
    ['limit.rate', { rate: '40/1m' }],
    ['limit.rate.duration', { rate: { max: 1, duration: 1000 } }],
    ['limit.rate.max', { rate: { per: '1s' } }],
    ['limit.rate.max', { rate: { max: 0, per: '1s' } }],
    ['limit.rate.max', { rate: { max: 100_001, per: '1s' } }],
    ['limit.rate.per', { rate: { max: 1 } }],
    ['limit.rate.per', { rate: { max: 1, per: 0 } }],
    ['limit.rate.per', { rate: { max: 1, per: 86_400_001 } }],
    ['limit.rate.per', { rate: { max: 1, per: 'soon' } }],
  ])('names %s when it refuses %j', (option, limit) => {
    const error = errorOf(() => withLimit(limit));

    expect(error).toBeInstanceOf(InvalidOptionError);
    expect(error).toMatchObject({ option });
  });

  test.each<[unknown, object]>([
    [{ key: String }, { concurrency: null, rate: null, ordered: false }],
    [{ concurrency: 1_000_000 }, { concurrency: 1_000_000, rate: null, ordered: false }],
    [{ ordered: true }, { concurrency: 1, rate: null, ordered: true }],
    [{ rate: { max: 100_000, per: '1d' } }, { concurrency: null, rate: { max: 100_000, perMs: 86_400_000 }, ordered: false }],
    [{ rate: { max: 1, per: 1000 / 3 } }, { concurrency: null, rate: { max: 1, perMs: 334 }, ordered: false }],
  ])('resolves %j', (limit, resolved) => {
    expect(limitOf(withLimit(limit))).toEqual(resolved);
  }); // prettier-ignore

  test('with a rate refuses a `keep` that omits attempts, from the definition, its defaults or a submission', () => {
    const limit = { rate };
    const withDefaults = defineJob.withDefaults({ keep: 'nothing' });

    expect(() => defineJob<null>()({ name: 'a', limit, keep: 'job' })).toThrow(InvalidOptionError);
    expect(() => withDefaults<null>()({ name: 'a', limit })).toThrow("`keep` must be 'everything' with `limit.rate`");
    expect(() => withLimit(limit).create(null, { keep: 'job' })).toThrow(InvalidSubmissionError);
    expect(withDefaults<null>()({ name: 'a', limit, keep: 'everything' }).create(null).keep).toBe('everything');
  });

  test("can't be a shared default", () => {
    expect(() => defineJob.withDefaults({ limit: { rate } } as never)).toThrow('Unknown option `limit`');
  });

  test('with `ordered` refuses the deduplication that merges jobs', () => {
    const ordered = withLimit({ ordered: true });

    expect(errorOf(() => ordered.create(1, { dedupe: { key: 'a', replace: true } }))).toMatchObject({ field: 'dedupe' });
    expect(errorOf(() => ordered.create(1, { dedupe: { key: 'a', while: 'waiting' } }))).toMatchObject({ field: 'dedupe' });
    expect(ordered.create(1, { dedupe: { key: 'a' } }).limitKey).toBe('sync');
  }); // prettier-ignore
});

describe('the key of a submission', () => {
  test.each<[string, () => unknown]>([
    ['an empty string', () => ''],
    ['129 characters', () => 'k'.repeat(129)],
    ['NUL', () => 'a\0b'],
    ['a lone surrogate', () => 'a\ud83c'],
    ['a number', () => 42],
    ['undefined', () => undefined],
    ['a promise', () => Promise.resolve('a')],
    ['a rejected promise', () => Promise.reject(new Error('down'))],
  ])("can't be %s", (_, key) => {
    const error = errorOf(() => keyOf(key));

    expect(error).toBeInstanceOf(InvalidSubmissionError);
    expect(error).toMatchObject({ field: 'limit.key' });
  });

  test('is refused with the error that `key` threw', () => {
    const cause = new Error('no tenant');
    const key = () => {
      throw cause;
    };

    expect(errorOf(() => keyOf(key))).toMatchObject({ field: 'limit.key', cause });
  });

  test('has up to 128 characters, is empty for null, and is absent without a limit', () => {
    expect(keyOf(() => '🎁'.repeat(64))).toBe('🎁'.repeat(64));
    expect(keyOf(() => null)).toBe('');
    expect(defineJob<null>()({ name: 'plain' }).create(null)).not.toHaveProperty('limitKey');
  });

  test('is the name without `key`, and long names that begin alike stay apart', () => {
    const keys = ['a', 'b'].map(end => withLimit({ rate }, `x${'🎁'.repeat(100)}${end}`).create(null).limitKey!);

    expect(withLimit({ rate }, 'n'.repeat(128)).create(null).limitKey).toBe('n'.repeat(128));
    expect(keys[0]).not.toBe(keys[1]);
    expect(keys.map(key => keyOf(() => key))).toEqual(keys);
  });

  test('comes from the payload as the handler gets it, in `create` and in `createFromJson`', () => {
    const at = new Date('2027-03-04T05:06:07Z');
    const schema = z.object({ at: z.coerce.date(), shop: z.string().toLowerCase().default('main') });
    const parsed = defineJob({ name: 'a', schema, limit: { key: ({ at, shop }) => `${shop}:${at.getUTCFullYear()}` } });
    const unparsed = defineJob<{ at: unknown }>()({ name: 'b', limit: { key: ({ at }) => String(at) } });

    expect(parsed.create({ at, shop: 'EU' }).limitKey).toBe('eu:2027');
    expect(parsed.createFromJson(JSON.stringify({ at })).limitKey).toBe('main:2027');
    expect(unparsed.create({ at }).limitKey).toBe(at.toISOString());
    expect(unparsed.createFromJson(JSON.stringify({ at })).limitKey).toBe(at.toISOString());
  });

  test.each([{ key: String }, { rate }])("isn't computed for a payload that the schema refuses (%j)", limit => {
    const definition = defineJob({ name: 'a', schema: z.string(), limit });

    expect(errorOf(() => definition.createFromJson('1'))).toMatchObject({ field: 'payload' });
  });

  test('is refused if the `onFailure` job would get none', () => {
    const report = defineJob<null>()({ name: 'report', onFailure: withLimit({ key: () => '' }) });

    expect(errorOf(() => report.create(null))).toMatchObject({ field: 'onFailure.limit.key' });
  });
});

describe("an executor's metadata", () => {
  const metadataOf = (...definitions: Array<{ name: string; version: string }>) => JSON.stringify(definitionsMetadata(definitions)); // prettier-ignore
  const plain = defineJob<null>()({ name: 'plain' });
  const sync = withLimit({ concurrency: 2, rate });

  test('has the limits of its definitions, and no entry without any', () => {
    const lookup = limitLookup([metadataOf(plain, sync)]);

    expect([lookup(plain), lookup(sync), lookup({ name: 'sync', version: '2' })]).toEqual([null, limitOf(sync), null]);
    expect(definitionsMetadata([plain])).not.toHaveProperty('limits');
  });

  test('of the first executor that has a limit decides', () => {
    const texts = [defineJob<null>()({ name: 'sync' }), sync, withLimit({ concurrency: 9 })].map(each => metadataOf(each)); // prettier-ignore

    expect(definedLimits(texts)).toEqual([{ name: 'sync', version: '1', limit: limitOf(sync) }]);
  });

  test.each([null, '', 'null', '{"limits":7}', '{"definitions":[],"limits":[{"of":0}]}', metadataOf(sync).replace(':2', ':-2')])(
    'is skipped if it was edited to %j',
    text => {
      expect(limitLookup([text])(sync)).toBeNull();
      expect(limitLookup([text, metadataOf(sync)])(sync)).toEqual(limitOf(sync));
    },
  ); // prettier-ignore
});
