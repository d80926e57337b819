import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { jobColumns } from '../../src/adapter/sql/job-row.ts';
import { metadataOf } from '../../src/adapter/sql/tables.ts';
import { Job, jobEntities } from '../../src/entities/index.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';

forEachDriver(driver => {
  let orm: TestOrm;

  beforeAll(async () => {
    orm = await createOrm(driver, [...jobEntities]);
  });
  afterAll(() => dropOrm(orm));

  const properties = () => jobEntities.flatMap(({ meta }) => metadataOf(orm.em, meta.class as typeof Job).props);

  test('every column is named after its property in snake case, as the row types assume', () => {
    const derived = properties().map(({ name }) => name.replace(/[A-Z]/g, '_$&').toLowerCase());

    expect(properties().flatMap(({ fieldNames }) => fieldNames)).toEqual(derived);
  });

  test('no column has a type that a driver would parse into an object', () => {
    for (const { columnTypes } of properties()) {
      expect(columnTypes[0]).toMatch(/^(varchar|\w*text|\w*int|boolean)/);
    }
  });

  test('`jobColumns` has the types of the job entity', () => {
    const text = /^(varchar|\w*text)/;
    const patterns = { varchar: text, text, integer: /^int/, bigint: /^bigint/ };

    for (const { name, columnTypes } of metadataOf(orm.em, Job).props) {
      expect(columnTypes[0]).toMatch(patterns[jobColumns[name as keyof typeof jobColumns].type]);
    }
  });
});
