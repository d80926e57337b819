import type { Micros } from '../../../core/basics/time.ts';
import { insertedNames, type NewJobRow } from '../job-columns.ts';
import { prepared, Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The ASCII unit separator. It can't occur in JSON, which escapes control characters, or in a generated id. */
const separator = '\x1f';

/**
 * Inserts new jobs that differ only in id and payload, with creation times one microsecond apart. Ids and payloads are
 * sent as two delimited strings and all other values once, which cuts the work of server and client to a third. A
 * duplicate key fails the whole statement.
 */
export function insertSimilarJobs(
  t: Tables,
  similar: NewJobRow,
  jobs: ReadonlyArray<{ readonly id: string; readonly payload: string }>,
  firstCreatedAt: Micros,
): Statement {
  const ids = jobs.map(({ id }) => id).join(separator);
  const payloads = jobs.map(({ payload }) => payload).join(separator);
  const names = insertedNames.filter(name => similar[name] !== null);
  const own: Partial<Record<keyof NewJobRow, Statement>> = {
    id: sql`x.id`,
    payload: sql`x.payload`,
    created_at: sql`${firstCreatedAt - 1}::bigint + x.ordinal`,
  };
  const selected = names.map(name => own[name] ?? sql`${similar[name]}`);

  return prepared(sql`
    insert into ${t.job} (${new Raw(names.join(', '))})
    select ${selected.reduce((all, one) => sql`${all}, ${one}`)}
    from unnest(string_to_array(${ids}, chr(31)), string_to_array(${payloads}, chr(31))) with ordinality as x(id, payload, ordinal)
  `);
}
