import { defineEntity } from '@mikro-orm/core';

/** The business row that a request writes beside its job, and that a handler writes in its transaction. */
export const Purchase = defineEntity({
  name: 'Purchase',
  tableName: 'purchase',
  properties: p => ({
    id: p.integer().primary().autoincrement(),
    customer: p.text(),
    total: p.double(),
    createdAt: p.datetime(),
  }),
});

/** Opens the host application's ORM, which is the same for every system. */
export async function openApplication(
  { database, url, file, connections, isLongLived },
  ormOptions = { entities: [] },
) {
  const options = { ...ormOptions, entities: [Purchase, ...ormOptions.entities] };
  if (file === undefined) {
    const { MikroORM } = await import(`@mikro-orm/${database}`);
    // Connections must stay open while the other variants of a paired cell take their turns.
    const pool = { min: 0, max: connections, ...(isLongLived && { idleTimeoutMillis: 3_600_000 }) };
    return MikroORM.init({ ...options, clientUrl: url, pool });
  }

  const { MikroORM } = await import('@mikro-orm/sqlite');
  const orm = await MikroORM.init({ ...options, dbName: file });
  await orm.em.execute('pragma journal_mode = wal');
  await orm.em.execute('pragma synchronous = full');
  return orm;
}

/** Adds a row to the unit of work, which writes it at commit. */
export function purchase(em, n) {
  em.create(Purchase, { customer: `customer ${n}`, total: 12.5, createdAt: new Date() });
}

/** The same row as plain SQL, because pg-boss's transactional workers have no EntityManager. */
export function insertPurchase(n) {
  return `insert into purchase (customer, total, created_at) values ('customer ${n}', 12.5, now())`;
}
