import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { strippedFields } from '../../src/core/job/stripped-fields.ts';

const id = z.number();
const user = { id: 1, passwordHash: 'secret' };
const anyRecord = z.record(z.string(), z.unknown());

test.each<[string, z.ZodType, unknown, string[]]>([
  ['a stripped field', z.object({ id }), user, ['passwordHash']],
  ['one beside a default', z.object({ id, role: z.string().default('guest') }), user, ['passwordHash']],
  ['a nested one', z.object({ user: z.object({ id }) }), { user }, ['passwordHash']],
  ['one in an array', z.array(z.object({ id })), [user, user], ['passwordHash']],
  ['one in a record, without its key', z.record(z.string(), z.object({ id })), { a: user, b: user }, ['passwordHash']],
  ['no field of an exact payload', z.object({ id }), { id: 1 }, []],
  ['no field that the schema passes on', z.looseObject({ id }), user, []],
  ['no renamed field', z.object({ id: id.optional() }).transform(({ id }) => ({ userId: id })), { id: 1 }, []],
  ['no field that a transform requires and drops', z.object({ id }).transform(() => ({})), { id: 1 }, []],
  [
    'no renamed field that has its default',
    z.object({ is_gift: z.boolean().default(false) }).transform(p => ({ isGift: p.is_gift })),
    { is_gift: false },
    [],
  ],
  [
    'no renamed field that is null',
    z.object({ coupon_code: z.string().nullish() }).transform(p => ({ coupon: p.coupon_code ?? null })),
    { coupon_code: null },
    [],
  ],
  ['no key of a record that becomes an instance', anyRecord.transform(r => new WeakRef(r)), { alice: 1 }, []],
  ['no key of a record that becomes a list', anyRecord.transform(() => []), { alice: 1 }, []],
  ['no key of a record of strings', z.record(z.string(), z.string()).transform(() => ({})), { alice: 'a' }, []],
  ['no key of a record of booleans', z.record(z.string(), z.boolean()).transform(() => ({})), { alice: true }, []],
  ["no key that isn't an identifier", anyRecord.transform(() => ({})), { 'alice@example.com': 1 }, []],
  ['no field of a primitive output', z.object({ id }).transform(({ id }) => id), { id: 1 }, []],
  ['no field of invalid content', z.object({ id }), { other: 1 }, []],
])('strippedFields() finds %s', (_, schema, payload, fields) => {
  expect(strippedFields(JSON.stringify(payload), content => schema.parse(JSON.parse(content)))).toEqual(fields);
});
