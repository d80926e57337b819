// The entities and the job that the samples import. Order ids aren't unique in the tables, so a repeated write adds a row.
import { EntitySchema } from '@mikro-orm/core';
import { PostgreSqlDriver } from '@mikro-orm/postgresql';
import { defineJob, jobEntities } from 'mikro-orm-jobs';

export class Payment {
  id!: number;

  constructor(readonly orderId: string) {}
}

export class Receipt {
  id!: number;

  constructor(readonly orderId: string) {}
}

export const sendReceipt = defineJob<{ orderId: string }>()({ name: 'receipt.send', onInterrupt: 'requeue' });

const schemas = [Payment, Receipt].map(
  entity =>
    new EntitySchema({
      class: entity,
      properties: { id: { type: 'integer', primary: true }, orderId: { type: 'string' } },
    }),
);

export function ormOptions(clientUrl: string) {
  return { driver: PostgreSqlDriver, clientUrl, entities: [...schemas, ...jobEntities] };
}
