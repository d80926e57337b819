import { defineEntity, p } from '@mikro-orm/core';
import { MikroORM } from '@mikro-orm/postgresql';
import { jobEntities } from '../../src/index.ts';

/** Something that a service has done for an order. */
export class LedgerEntry {
  id!: number;
  orderId: string;
  action: string;

  constructor(orderId: string, action: 'placed' | 'charged' | 'reserved' | 'shipped') {
    this.orderId = orderId;
    this.action = action;
  }
}

// There is no unique key on purpose: an action that happens twice would show.
const ledgerEntity = defineEntity<LedgerEntry>({
  class: LedgerEntry,
  name: 'LedgerEntry',
  tableName: 'ledger',
  properties: { id: p.integer().primary(), orderId: p.string(), action: p.string() },
});

export function openDatabase(clientUrl: string): Promise<MikroORM> {
  return MikroORM.init({ clientUrl, entities: [ledgerEntity, ...jobEntities] });
}
