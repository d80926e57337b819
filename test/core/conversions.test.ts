import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { formerNamesOf, isReadBy, parseStored } from '../../src/core/job/conversions.ts';
import { defineJob, defineWorkflow, InvalidOptionError, PayloadInvalidError } from '../../src/index.ts';

const schema = z.object({ orderId: z.string(), at: z.coerce.date().optional(), copies: z.number().default(1) });
const fromOrder = (old: { order: string }) => ({ orderId: old.order });
const receipt = defineJob({
  name: 'receipt.send',
  version: '2',
  schema,
  from: { '1': fromOrder, 'mail.receipt': { '3': old => ({ ...old, at: new Date(0) }) }, 'mail.old': {} },
});

test('a converted payload is serialized and parsed like a stored one', () => {
  expect(parseStored(receipt, { name: 'receipt.send', version: '1', payload: '{"order":"a"}' })).toEqual({
    orderId: 'a',
    copies: 1,
  });
  expect(parseStored(receipt, { name: 'mail.receipt', version: '3', payload: '{"orderId":"a","gone":1}' })).toEqual({
    orderId: 'a',
    at: new Date(0),
    copies: 1,
  });
});

test('a definition reads only the names and versions that it lists', () => {
  const keys = ['receipt.send@2', 'receipt.send@1', 'receipt.send@3', 'mail.receipt@3', 'mail.receipt@1', 'mail.old@1'];
  const read = keys.filter(key => isReadBy(receipt, { name: key.split('@')[0]!, version: key.split('@')[1]! }));

  expect(read).toEqual(['receipt.send@2', 'receipt.send@1', 'mail.receipt@3']);
  expect(formerNamesOf(receipt)).toEqual(['mail.receipt', 'mail.old']);
});

test('a conversion keeps the digits of a large integer', () => {
  const job = defineJob<{ id: bigint }>()({ name: 'a', version: '2', from: { '1': (id: bigint) => ({ id }) } });

  expect(parseStored(job, { name: 'a', version: '1', payload: '9007199254740993' })).toEqual({ id: 9007199254740993n });
});

test.each<[string, (old: { a: { b: unknown } }) => unknown]>([
  ['throws', old => old.a.b],
  ['returns nothing', () => {}],
  ['returns a promise', () => Promise.resolve(1)],
])('a conversion that %s refuses the payload', (_, convert) => {
  const job = defineJob()({ name: 'a', version: '2', from: { '1': convert } });

  expect(() => parseStored(job, { name: 'a', version: '1', payload: '{}' })).toThrow(PayloadInvalidError);
});

test.each<[string, unknown]>([
  ['a function', fromOrder],
  ['a list', [fromOrder]],
  ['a map', new Map([['1', fromOrder]])],
  ['a definition', receipt],
  ['a missing function', { '1': undefined }],
  ['a missing function of a former name', { old: { '1': undefined } }],
  ['an async function', { '1': async () => await Promise.resolve(1) }],
  ['its own version', { '2': fromOrder }],
  ['its own name', { a: { '1': fromOrder } }],
  ['an empty name', { '': {} }],
  ['a long version', { ['1'.repeat(65)]: fromOrder }],
])('`from` refuses %s', (_, from) => {
  expect(() => defineJob()({ name: 'a', version: '2', from: from as never })).toThrow(InvalidOptionError);
});

test('a conversion must return the input of the current schema', () => {
  const wrong = (old: { order: string }) => ({ id: old.order });
  const options = { name: 'a', version: '2' };

  defineWorkflow({ ...options, schema, steps: ['a'], from: { '1': fromOrder } });
  defineJob<{ orderId: string }>()({ ...options, from: { '1': fromOrder, b: { '1': fromOrder } } });
  defineJob({ ...options, schema: z.object({ kind: z.enum(['a', 'b']) }), from: { '1': () => ({ kind: 'a' }) } });
  const lines = z.object({ lines: z.array(z.object({ unit: z.literal('kg'), n: z.literal(1) })) });
  defineJob({ ...options, from: { b: { '1': (_: string) => ({ lines: [{ unit: 'kg', n: 1 }] }) } }, schema: lines });
  // @ts-expect-error -- `orderId` is missing
  defineJob({ ...options, schema, from: { '1': () => ({}) } });
  // @ts-expect-error -- `orderId` is missing
  defineJob({ ...options, schema, from: { '1': wrong } });
  // @ts-expect-error -- `orderId` is missing
  defineJob({ ...options, schema, result: true, from: { b: { '1': wrong } } });
  // @ts-expect-error -- `orderId` is missing
  defineJob<{ orderId: string }>()({ ...options, from: { '1': wrong } });
  // @ts-expect-error -- `orderId` is missing
  defineWorkflow<{ orderId: string }>()({ ...options, from: { b: { '1': wrong } } });

  expect(receipt.create({ orderId: 'a' })).toMatchObject({ name: 'receipt.send', version: '2' });
});
