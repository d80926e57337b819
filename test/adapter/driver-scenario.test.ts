import { afterEach, test } from '@jest/globals';
import * as library from '../../src/index.ts';
import { bookingSchema, runScenario } from '../hosts/drivers/scenario.ts';
import { agents, commented, commentInClients } from '../support/comments.ts';
import { nodeSqlite } from '../support/node-sqlite.ts';
import { createOrm, dropOrm, forEachDriver, mikroOrmMajor, type TestOrm } from '../support/orm.ts';

forEachDriver(driver => {
  let orm: TestOrm;
  afterEach(() => dropOrm(orm));

  async function run(options: object, prepare?: () => Promise<void>): Promise<void> {
    orm = await createOrm(driver, [bookingSchema, ...library.jobEntities], options);
    await prepare?.();
    await runScenario(library, orm);
  }

  test('the scenario runs', () => run({}));

  test('it runs with comments from `onQuery`', () => run({ onQuery: commented }));

  test.each(driver === 'postgresql' ? Object.entries(agents) : [['copies', agents.copies] as const])(
    'it runs with comments from an agent that %s query objects',
    (_, agent) => run({}, () => commentInClients(orm, agent)),
  );

  if (driver === 'postgresql') {
    test("it runs with `pg`'s `binary` option", () =>
      run({ driverOptions: mikroOrmMajor === 6 ? { connection: { binary: true } } : { binary: true } }));
  }

  if (driver === 'sqlite' && mikroOrmMajor === 7) {
    test('it runs on node:sqlite', async () => run({ driverOptions: await nodeSqlite(':memory:') }));

    // With a leading comment, MikroORM's dialect returns no rows for any `select`.
    test('it runs on node:sqlite with trailing comments', async () =>
      run({ driverOptions: await nodeSqlite(':memory:'), onQuery: (sql: string) => `${sql} /* shop */ -- shop` }));
  }
});
