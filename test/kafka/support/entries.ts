import { defineEntity, p, type EntitySchema } from '@mikro-orm/core';
import { defineMessage, jobEntities, type Jobs } from '../../../src/index.ts';
import type { TestOrm } from '../../support/orm.ts';

export interface Posting {
  readonly account: string;
  /** Counts from 0 in each account. */
  readonly position: number;
}

/** The effect of a posting. Nothing is unique, so that a repeated effect shows. */
export class Entry implements Posting {
  declare id: number;
  declare account: string;
  declare position: number;
  declare writer: string;
}

const entrySchema: EntitySchema<Entry> = defineEntity<Entry>({
  class: Entry,
  name: 'Entry',
  tableName: 'entry',
  properties: {
    id: p.integer().primary().autoincrement(),
    account: p.string(),
    position: p.integer(),
    writer: p.string(),
  },
});

export const entities = [entrySchema, ...jobEntities];

export const posted = defineMessage<Posting>()({ name: 'posted', key: ({ account }) => account });

/** Adds one message for each account to the outbox. */
export async function post(orm: TestOrm, jobs: Jobs, topic: string, accounts: readonly string[], position: number) {
  await orm.em.fork().transactional(async em => {
    for (const account of accounts) {
      await jobs.outbox.add(em, posted.create({ account, position }), { destination: topic });
    }
  });
}

/** The positions of each account's entries, in the order in which they were written. */
export async function positionsOf(orm: TestOrm, where: Partial<Entry> = {}): Promise<Record<string, number[]>> {
  const entries = await orm.em.fork().find(Entry, where, { orderBy: { id: 'asc' } });
  const positions: Record<string, number[]> = {};
  for (const { account, position } of entries) (positions[account] ??= []).push(position);

  return positions;
}

/** What `positionsOf()` returns if each of `count` postings per account has taken effect once, in order. */
export function inOrder(accounts: readonly string[], count: number): Record<string, number[]> {
  return Object.fromEntries(accounts.map(account => [account, [...Array(count).keys()]]));
}
