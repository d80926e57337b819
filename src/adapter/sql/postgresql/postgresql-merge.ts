import { awaitingOfKeys, mergedColumns, type MergeStatements } from '../dedupe.ts';
import { isParent } from '../dependencies.ts';
import { sql } from '../statement.ts';
import { inScope, keyLimit } from './key-joins.ts';

export const postgresqlMerge: MergeStatements = {
  // Row locks alone would deadlock, because concurrent merges of a key see different jobs. The advisory locks end with
  // the transaction, so they work through a pooler, and are taken in the order of `hashes`.
  exclusively: async (run, { hashes, waitMs }, work) => {
    await run(sql`
      select set_config('lock_timeout', ${`${waitMs}ms`}, true),
             pg_advisory_xact_lock(('x' || left(hash, 16))::bit(64)::bigint)::text
      from unnest(string_to_array(${hashes.join()}, ',')) as hash
    `);
    return work(run);
  },

  lockAwaiting: (t, hashes) => sql`
    select ${mergedColumns}, j.xmin::text as row_version ${awaitingOfKeys(t, hashes)} for update
  `,

  deleteUnchanged: (t, jobs) => sql`
    delete from ${t.job} j
    using (
      select * from json_to_recordset(${JSON.stringify(jobs)}::json) as x(scope_hash varchar, id varchar, revision integer)
      limit ${keyLimit(jobs.length)}
    ) as seen
    where ${inScope('j', 'seen.scope_hash')} and j.id = seen.id and (j.revision = seen.revision) is true
    returning j.scope_hash, j.id, ${isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} as is_parent
  `,
};
