import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { lastIdCharacter } from '../../../src/adapter/sql/search/search-statements.ts';
import { postgresqlSearch } from '../../../src/adapter/sql/postgresql/search.ts';
import { sqliteSearch } from '../../../src/adapter/sql/sqlite/search.ts';
import { sql, values, runnerOf, type Statement } from '../../../src/adapter/sql/statement.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { createOrm, dropOrm, forEachDriver, isMysql, type TestOrm } from '../../support/orm.ts';
import { randomNumbers } from '../../support/random.ts';

const signs = '!%-./09:AZ_acdghsz~';
const random = randomNumbers(7);
const randomSign = () => signs[Math.floor(random() * signs.length)]!;
const ids = Array.from({ length: 300 }, () => Array.from({ length: 3 + random() * 5 }, randomSign).join(''));

forEachDriver(driver => {
  // MySQL shares SQLite's range, and compares bytes too.
  if (isMysql(driver)) return;

  let orm: TestOrm;
  beforeAll(async () => void (orm = await createOrm(driver, jobEntities, { createSchema: false })));
  afterAll(() => dropOrm(orm));
  const run = ({ sql: text, params }: Statement) => orm.em.fork().execute(text, [...params], 'all');

  test('all ids with a prefix are in its range, and hardly any others', async () => {
    const { idsFrom } = driver === 'sqlite' ? sqliteSearch : postgresqlSearch;

    for (const prefix of ['a', 'Z', '~', '7:', ids[0]!.slice(0, 2)]) {
      const alike = [...ids.map(id => prefix + id), prefix];
      const range = (await idsFrom(runnerOf(run), prefix))!;
      const count = async (some: readonly string[]) => {
        const rows = await run(sql`with given(id) as (${values(some.map(id => [id]))}) select id from given where ${range}`);
        return rows.length;
      };

      expect([prefix, await count(alike)]).toEqual([prefix, 301]);
      expect(await count(ids.filter(id => id[0]!.toLowerCase() !== prefix[0]!.toLowerCase()))).toBe(0);
    }
  }); // prettier-ignore

  if (driver === 'postgresql') {
    test('a collation supports prefix ranges unless it treats two letters as one', async () => {
      const named = sql`
        select collname as name from pg_collation
        where collname in ('C', 'en-x-icu', 'de-x-icu', 'et-x-icu', 'cs-x-icu', 'da-x-icu', 'hu-x-icu', 'en_US.utf8')
      `;
      const known = (await run(named)).map(row => row.name as string);

      for (const name of known) {
        const last = (await run(lastIdCharacter(name)))[0]!.last_character as string | null;
        expect([name, last === null]).toEqual([name, /^(cs|da|hu)-/.test(name)]);
        const outside = sql`
          with given(id) as (${values(ids.map(id => [id]))})
          select id from given cross join generate_series(1, 3) as length
          where id ${driverCollation(name)} not between substr(id, 1, length) and substr(id, 1, length) || repeat(${last}, 128)
        `;
        expect([name, last === null ? [] : await run(outside)]).toEqual([name, []]);
      }
      expect(known).toContain('C');
    });
  }
});

function driverCollation(name: string): Statement {
  return { sql: `collate "${name}"`, params: [] };
}
