import { Raw, sql, type Statement } from '../statement.ts';

/** The characters allowed in ids: printable ASCII without the space. */
const idCharacters = Array.from({ length: 94 }, (_, index) => String.fromCharCode(33 + index)).join('');
const lettersAndDigits = 'abcdefghijklmnopqrstuvwxyz0123456789';

/**
 * Finds the id character that PostgreSQL's collation sorts last. All ids with a prefix then lie between the prefix and
 * the prefix padded with that character.
 *
 * Returns null if the collation has contractions (`ch` after `h` in Czech) or sorts digits numerically, because ids
 * with a common prefix aren't contiguous there. An index with another collation isn't worth its cost on every insert.
 *
 * @param collation defaults to the database's collation, which the id column uses
 */
export function lastIdCharacter(collation?: string): Statement {
  const collated = new Raw(collation === undefined ? '' : `collate "${collation}"`);

  return sql`
    with greatest_symbol as (select max(symbol ${collated}) as symbol from unnest(string_to_array(${idCharacters}, null)) as symbols(symbol)),
    common(symbol) as (select unnest(string_to_array(${lettersAndDigits}, null)))
    select case when exists (
      select 1 from common a cross join common b cross join greatest_symbol
      where (a.symbol || b.symbol) ${collated} not between a.symbol and a.symbol || repeat(greatest_symbol.symbol, 3)
    ) then null else symbol end as last_character
    from greatest_symbol
  `;
}
