import { afterEach, expect, test } from '@jest/globals';
import { defineEntity, p } from '@mikro-orm/core';
import { jobEntities } from '../../src/entities/index.ts';
import { countIn, onMetadata } from '../adapter/tables/schemas.ts';
import { createOrm, drivers, dropOrm, type TestOrm } from '../support/orm.ts';
import { schemaDiff } from './schema-diff.ts';

const Order = defineEntity({ name: 'Order', schema: '*', properties: { id: p.string().primary() } });
const tenants = ['tenant_a', 'tenant_b'];

let orm: TestOrm;
afterEach(() => dropOrm(orm));

if (drivers.includes('postgresql')) {
  test.each([
    { title: 'each tenant has job tables of its own', schema: '*', places: tenants },
    { title: 'all tenants share them', schema: 'jobs', places: ['jobs'] },
    { title: 'the entities have no schema of their own', schema: undefined, places: ['public'] },
  ])('with a schema for each tenant, no schema diff drops tables when $title', async ({ schema, places }) => {
    orm = await createOrm(
      'postgresql',
      [Order, ...jobEntities],
      onMetadata(meta => (meta.schema = schema)),
    );
    const diffOf = (tenant: string) => orm.schema.getUpdateSchemaSQL({ wrap: false, schema: tenant });

    for (const tenant of tenants) await orm.schema.execute(await diffOf(tenant));

    expect([await schemaDiff(orm), ...(await Promise.all(tenants.map(diffOf)))].join('').trim()).toBe('');
    expect(await countIn(orm, ...places)).toEqual(places.map(() => 0));
  });
}
