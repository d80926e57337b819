import { expect, jest, test } from '@jest/globals';
import { EntityManagerMismatchError } from '../../src/core/basics/errors.ts';
import { jobEntities } from '../../src/entities/index.ts';
import { Jobs } from '../../src/jobs.ts';
import { createOrm, drivers, dropOrm, mikroOrmMajor } from '../support/orm.ts';
import { schemaDiff } from './schema-diff.ts';

const names = Array.from({ length: 20 }, (_, index) => `shop_${index}`);

/** Simulates `npm link`, workspaces and bundlers: the application and the library have different copies of MikroORM. */
async function entitiesOfAnotherCopy() {
  jest.resetModules();
  const { defineEntity, p } = await import('@mikro-orm/core');

  return names.map(name => defineEntity({ name, tableName: name, properties: { id: p.string().primary() } }));
}

if (mikroOrmMajor === 7) {
  test.each(drivers)('on %s, an ORM of another copy of MikroORM keeps all tables, and has no `Jobs`', async driver => {
    const orm = await createOrm(driver, [...(await entitiesOfAnotherCopy()), ...jobEntities]);

    expect(await schemaDiff(orm)).toBe('');
    for (const table of [...names, 'durable_job']) expect(await orm.em.execute(`select * from ${table}`)).toEqual([]);
    expect(() => new Jobs({ orm })).toThrow(EntityManagerMismatchError);

    await dropOrm(orm);
  });
} else {
  test('MikroORM 6 rejects entities of another copy before it creates a schema', async () => {
    const own = await entitiesOfAnotherCopy();

    await expect(createOrm('sqlite', [...own, ...jobEntities])).rejects.toThrow("(reading 'className')");
  });
}
