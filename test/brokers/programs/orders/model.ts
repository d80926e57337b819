import { defineEntity, p } from '@mikro-orm/core';
import { z } from 'zod';
import { defineJob, defineMessage, jobEntities } from '../../../../src/index.ts';

export const orderCount = 1000;

export const Order = defineEntity({
  name: 'Order',
  tableName: 'shop_order',
  properties: { id: p.integer().primary().autoincrement(), isPrepaid: p.boolean() },
});

/** Has no unique key, so that an effect that happens twice has two rows. */
export const Effect = defineEntity({
  name: 'Effect',
  tableName: 'effect',
  properties: { id: p.integer().primary().autoincrement(), name: p.string(), orderId: p.integer() },
});

export const entities = [Order, Effect, ...jobEntities];

const schema = z.object({ orderId: z.number().int() });
const key = ({ orderId }: z.infer<typeof schema>) => `order:${orderId}`;

export const reserve = defineJob({ name: 'reserve', schema, onInterrupt: 'requeue' });
export const invoice = defineJob({ name: 'invoice', schema, onInterrupt: 'requeue' });
export const pack = defineJob({ name: 'pack', schema, onInterrupt: 'requeue' });

export const orderPlaced = defineMessage({ name: 'order.placed', schema, key, subscribers: [reserve, invoice] });
export const orderPaid = defineMessage({ name: 'order.paid', schema, key });
