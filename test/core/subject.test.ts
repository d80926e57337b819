import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob } from '../../src/index.ts';

const define = (subject: unknown) => defineJob()({ name: 'a', subject: subject as never });
const invalid = expect.objectContaining({ code: 'INVALID_SUBMISSION', field: 'subject' });

test("the function gets the schema's output, from an object or from JSON", () => {
  const schema = z.object({ at: z.coerce.date() });
  const report = defineJob({ name: 'a', schema, subject: ({ at }) => `year:${at.getUTCFullYear()}` });

  expect(report.create({ at: new Date(0) }).subject).toBe('year:1970');
  expect(report.createFromJson('{"at":0}').subject).toBe('year:1970');
});

test("the function's error is the cause, unless the option of create() replaces the function", () => {
  const cause = new Error('no order');
  const job = define(() => {
    throw cause;
  });

  expect(() => job.create({})).toThrow(expect.objectContaining({ field: 'subject', cause }));
  expect(job.create({}, { subject: 'b' }).subject).toBe('b');
  expect(job.create({}, { subject: null })).not.toHaveProperty('subject');
});

test.each(['', 'a\0', '\ud800', 'x'.repeat(256), 42, false, {}])('invalid subject %# is refused', subject => {
  expect(() => define(() => subject).create({})).toThrow(invalid);
  expect(() => define(undefined).create({}, { subject: subject as never })).toThrow(invalid);
});

test('the function may return null, but neither undefined nor a promise', () => {
  expect(define(() => null).create({})).not.toHaveProperty('subject');
  expect(() => define(() => undefined).create({})).toThrow(invalid);
  expect(() => define(() => Promise.reject(new Error('late'))).create({})).toThrow(invalid);
});

test('a missing field or an object is refused, but the same text in the payload is not', () => {
  const job = define(({ id }: { id: string }) => `order:${id}`);

  expect(() => job.create({})).toThrow(/"order:undefined".*stageAndFlush/);
  expect(() => job.create({ id: {} })).toThrow(invalid);
  expect(job.create({ id: 'undefined' }).subject).toBe('order:undefined');
});

test('a definition takes only a synchronous function, and defaults take none', () => {
  const error = expect.objectContaining({ code: 'INVALID_OPTION', option: 'subject' });

  for (const option of ['orderId', null, async () => 'a']) expect(() => define(option)).toThrow(error);
  expect(() => defineJob.withDefaults({ subject: () => 'a' } as never)).toThrow(error);
});
