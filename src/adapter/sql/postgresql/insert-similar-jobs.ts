import { insertedNames, type NewJobRow } from '../job-row.ts';
import { prepared, Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** The ASCII unit separator. It can't occur in JSON, which escapes control characters, or in an id. */
const separator = '\x1f';

/**
 * Inserts new jobs that differ only in id and payload, in the given order. Each is created `position` microseconds
 * after `similar`. Ids and payloads are sent as delimited strings and all other values once, which cuts the work of
 * server and client to a third. A duplicate key fails the whole statement.
 *
 * With `mayExist`, it inserts nothing if it can see a job with one of the ids, and returns the `count` of inserted jobs.
 * A repeated batch then raises no error, leaves no dead rows and doesn't wait for a job that is being updated. `offset
 * 0` keeps that check an index lookup per id.
 */
export function insertSimilarJobs(
  t: Tables,
  similar: NewJobRow,
  jobs: ReadonlyArray<{ readonly id: string; readonly payload: string; readonly position: number }>,
  mayExist: boolean,
): Statement {
  const ids = jobs.map(({ id }) => id).join(separator);
  const payloads = jobs.map(({ payload }) => payload).join(separator);
  const positions = `{${jobs.map(({ position }) => position).join()}}`;
  const names = insertedNames.filter(name => similar[name] !== null);
  const own: Partial<Record<keyof NewJobRow, Statement>> = {
    id: sql`x.id`,
    payload: sql`x.payload`,
    created_at: sql`${similar.created_at}::bigint + x.position`,
  };
  const selected = names.map(name => own[name] ?? sql`${similar[name]}`);
  const insert = sql`
    insert into ${t.job} (${new Raw(names.join(', '))})
    select ${selected.reduce((all, one) => sql`${all}, ${one}`)}
    from unnest(string_to_array(${ids}, chr(31)), string_to_array(${payloads}, chr(31)), ${positions}::integer[])
      as x(id, payload, position)
  `;
  if (!mayExist) {
    return prepared(insert);
  }

  return prepared(sql`
    with inserted as (
      ${insert}
      where not exists (
        select 1 from unnest(string_to_array(${ids}, chr(31))) as wanted(id)
        where exists (select 1 from ${t.job} j where j.scope_hash = ${similar.scope_hash} and j.id = wanted.id offset 0)
      )
      returning 1
    )
    select count(*) as count from inserted
  `);
}
