import { afterEach, expect, test } from '@jest/globals';
import { defineEntity, p } from '@mikro-orm/core';
import { jobEntities } from '../../src/entities/index.ts';
import { Jobs } from '../../src/jobs.ts';
import { Log } from '../executor/support/log.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';

const Order = defineEntity({ name: 'Order', properties: { id: p.string().primary() } });
const [without, complete] = [[Order], [Order, ...jobEntities]];

let orm: TestOrm;
afterEach(() => dropOrm(orm));

test.each([
  {
    title: 'the built application has the entities, the CLI does not',
    entities: complete,
    entitiesTs: without,
    lacking: 'entitiesTs',
  },
  {
    title: 'the CLI has the entities, the built application does not',
    entities: without,
    entitiesTs: complete,
    lacking: 'entities',
  },
  { title: 'both have the entities', entities: complete, entitiesTs: complete },
  { title: 'there is one list', entities: complete, entitiesTs: [] },
])('$title: a warning is logged if tables would be dropped', async ({ entities, entitiesTs, lacking }) => {
  const log = new Log();
  orm = await createOrm('sqlite', entities, { entitiesTs, preferTs: lacking === 'entities' });

  new Jobs({ orm, logger: log });

  expect(log.of('entities_missing')).toMatchObject(lacking ? [{ level: 'warn', option: lacking }] : []);
});
