import { defineEntity, p, type EntityManager } from '@mikro-orm/core';

/** A row to which each step appends its name, so that a lost, repeated or reordered write shows. */
export class Trail {
  id!: string;
  entries!: string;
}

export const trailSchema = defineEntity({
  class: Trail,
  name: 'Trail',
  tableName: 'trail',
  properties: { id: p.string().primary(), entries: p.text() },
});

export const createTrailTable = 'create table trail (id varchar(64) primary key, entries text not null)';

/** Creates or changes the entity, and doesn't flush. */
export async function append(em: EntityManager, id: string, entry: string): Promise<void> {
  const trail = await em.findOne(Trail, id);

  if (trail === null) em.create(Trail, { id, entries: entry });
  else trail.entries += ` ${entry}`;
}
