import { defineEntity, p } from '@mikro-orm/core';
import { z } from 'zod';
import {
  defineJob,
  defineMessage,
  defineWorkflow,
  jobEntities,
  type DefinitionOptions,
} from '../../../../src/index.ts';

export type Release = 1 | 2 | 3;

// oxlint-disable-next-line typescript/no-explicit-any -- its type depends on the release
type Payload = any;
type Options = Pick<DefinitionOptions<string, Payload, Payload>, 'version' | 'from' | 'queue' | 'limit'> & {
  schema: z.ZodType<Payload, Payload>;
};

/** What a handler did. It has no unique key, so that a repeated effect shows. */
export class Effect {
  id!: number;
  kind!: string;
  subject!: string;
  value!: string;
  release!: number;
}

const effectSchema = defineEntity({
  class: Effect,
  name: 'Effect',
  tableName: 'effect',
  properties: {
    id: p.integer().primary().autoincrement(),
    kind: p.string(),
    subject: p.string(),
    value: p.string(),
    release: p.integer(),
  },
});

export const entities = [effectSchema, ...jobEntities];

/**
 * The definitions of a shop. Release 2 lets a coupon be null, and replaces euros with cents in a new version.
 * Release 3 renames an ordered job, and changes the queue, version and limit of the tenants' scheduled report.
 */
export function definitionsOf(release: Release) {
  const withCoupon = z.object({ order: z.string(), coupon: release === 1 ? z.string() : z.string().nullable() });
  const inEuros = z.object({ order: z.string(), euros: z.number() });
  const toCents = ({ order, euros }: z.infer<typeof inEuros>) => ({ order, cents: euros * 100 });
  const priced: Options =
    release === 1
      ? { schema: inEuros }
      : { version: '2', schema: z.object({ order: z.string(), cents: z.number() }), from: { '1': toCents } };
  const ledger =
    release < 3
      ? { name: 'ledger.post' }
      : { name: 'ledger.append', from: { 'ledger.post': { '1': (old: Payload) => old } } };
  const report: Options =
    release < 3
      ? { schema: z.object({ weeks: z.number() }) }
      : {
          version: '2',
          schema: z.object({ days: z.number() }),
          from: { '1': ({ weeks }) => ({ days: weeks * 7 }) },
          queue: 'reports',
          limit: { key: ({ days }) => `report:${days}`, concurrency: 1 },
        };

  return {
    bookCoupon: defineJob({ name: 'coupon.book', schema: withCoupon }),
    fulfil: defineWorkflow({ name: 'order.fulfil', schema: withCoupon, steps: ['reserve', 'cool-off', 'ship'] }),
    orderPlaced: defineMessage({ name: 'order.placed', schema: withCoupon, key: ({ order }) => order }),
    orderPaid: defineMessage({ name: 'order.paid', ...priced, key: ({ order }) => order }),
    sendReceipt: defineJob({ name: 'receipt.send', ...priced }),
    post: defineJob({ ...ledger, schema: z.object({ order: z.string() }), limit: { ordered: true } }),
    report: defineJob({ name: 'report.build', ...report }),
  };
}
