import { Raw, sql, type Statement } from '../statement.ts';

/** The characters allowed in ids: printable ASCII without the space. */
const signs = Array.from({ length: 94 }, (_, index) => String.fromCharCode(33 + index)).join('');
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
export function lastSign(collation?: string): Statement {
  const collated = new Raw(collation === undefined ? '' : `collate "${collation}"`);

  return sql`
    with last_one as (select max(sign ${collated}) as sign from unnest(string_to_array(${signs}, null)) as all_signs(sign)),
    common(sign) as (select unnest(string_to_array(${lettersAndDigits}, null)))
    select case when exists (
      select 1 from common a cross join common b cross join last_one
      where (a.sign || b.sign) ${collated} not between a.sign and a.sign || repeat(last_one.sign, 3)
    ) then null else sign end as last_sign
    from last_one
  `;
}
