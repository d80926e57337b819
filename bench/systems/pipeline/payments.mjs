import { EntitySchema } from '@mikro-orm/core';

/** The business row, which a message inserts and its job updates. */
export const Payment = new EntitySchema({
  name: 'Payment',
  properties: { id: { type: 'string', primary: true }, receipts: { type: 'integer' } },
});

export const createPaymentTable = 'create table payment (id varchar(255) primary key, receipts int not null)';

export function insertPayment(em, id) {
  em.create(Payment, { id, receipts: 0 });
}

/** Increments a counter, so that a lost and a repeated effect are both visible. */
export async function bookPayment(em, id) {
  (await em.findOneOrFail(Payment, id)).receipts++;
}

export async function bookPayments(em, ids) {
  for (const payment of await em.find(Payment, ids)) payment.receipts++;
}

export function orderPaid(id) {
  return { id, name: 'order.paid', version: '1', content: JSON.stringify({ id }) };
}
