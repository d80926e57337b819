import { afterEach, describe, expect, test } from '@jest/globals';
import { defineEntity, p } from '@mikro-orm/core';
import { jobEntities } from '../../src/entities/index.ts';
import { Jobs } from '../../src/jobs.ts';
import { JobsRunner } from '../../src/nestjs/jobs-runner.ts';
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
])(
  '$title: `new Jobs()` throws, because a migration would drop the tables',
  async ({ entities, entitiesTs, lacking }) => {
    orm = await createOrm('sqlite', entities, { entitiesTs, preferTs: lacking === 'entities' });

    expect(() => new Jobs({ orm })).toThrow(
      expect.objectContaining({
        code: 'ENTITIES_NOT_REGISTERED',
        message: expect.stringContaining(`\`${lacking}\` in`),
      }),
    );
  },
);

test.each([
  { title: 'both lists have the entities', entities: complete, entitiesTs: complete },
  { title: 'there is only `entities`', entities: complete, entitiesTs: [] },
])('$title: `new Jobs()` accepts the configuration', async ({ entities, entitiesTs }) => {
  orm = await createOrm('sqlite', entities, { entitiesTs, preferTs: true });

  expect(() => new Jobs({ orm })).not.toThrow();
});

describe("with the entities that NestJS's `autoLoadEntities` appends to both lists", () => {
  async function runnerWith(configured: string[]): Promise<JobsRunner> {
    orm = await createOrm('sqlite', [...jobEntities, Order], { entitiesTs: [...configured, Order], preferTs: false });
    return new JobsRunner(orm, {}, undefined, new Map() as never);
  }

  test('a configuration without `entitiesTs` is accepted', async () => {
    await expect(runnerWith([])).resolves.toBeDefined();
  });

  test('a configured `entitiesTs` still needs the job entities', async () => {
    await expect(runnerWith(['src/**/*.entity.ts'])).rejects.toThrow('`entitiesTs` in');
  });
});
