import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob } from '../../src/index.ts';

const defineAppJob = defineJob.withDefaults({
  onInterrupt: 'requeue',
  maxAttempts: 5,
  timeout: '1m',
  retry: { base: '10s', timeouts: true },
});

test('both forms apply the defaults, and `defineJob` does not', () => {
  const plain = defineAppJob<string>()({ name: 'plain' });
  const checked = defineAppJob({ name: 'checked', schema: z.string() });

  for (const definition of [plain, checked]) {
    expect(definition).toMatchObject({ timeoutMs: 60_000, retryPolicy: { baseMs: 10_000, timeouts: true } });
    expect(definition.create('x')).toMatchObject({ onInterrupt: 'requeue', maxAttempts: 5 });
  }
  expect(() => checked.create(5 as never)).toThrow(expect.objectContaining({ code: 'INVALID_SUBMISSION' }));
  expect(defineJob<string>()({ name: 'other' }).create('x')).toMatchObject({ onInterrupt: 'hold', maxAttempts: 10 });
});

test("a definition's option replaces the default as a whole, unless it is undefined", () => {
  const own = defineAppJob<null>()({ name: 'own', onInterrupt: 'hold', maxAttempts: undefined, retry: { factor: 3 } });

  expect(own.create(null)).toMatchObject({ onInterrupt: 'hold', maxAttempts: 5 });
  expect(own.retryPolicy).toEqual(defineJob<null>()({ name: 'own', retry: { factor: 3 } }).retryPolicy);
});

test('defaults can be extended, and the later ones win', () => {
  const mail = defineAppJob.withDefaults({ queue: 'mail', maxAttempts: 2 })<null>()({ name: 'mail' });

  expect(mail.create(null)).toMatchObject({ queue: 'mail', maxAttempts: 2, onInterrupt: 'requeue' });
});

test.each([
  ['onInterrupt', { onInterrupt: 'retry' }],
  ['retry.base', { retry: { base: 'soon' } }],
  ['name', { name: 'shared' }],
  ['onFailure', { onFailure: defineJob<null>()({ name: 'failed' }) }],
  ['result', { result: true }],
  ['options', undefined],
])('an invalid default is refused at once: %s', (option, defaults) => {
  expect(() => defineJob.withDefaults(defaults as never)).toThrow(
    expect.objectContaining({ code: 'INVALID_OPTION', option }),
  );
});

test.each([null, 'name', { name: 'job', attempts: 3 }, {}])('a definition is still checked: %j', options => {
  const refusal = expect.objectContaining({ code: 'INVALID_OPTION' });

  expect(() => defineAppJob(options as never)).toThrow(refusal);
  expect(() => defineAppJob()(options as never)).toThrow(refusal);
});
