import { awaitingOfKeys, mergedColumns, type MergeStatements } from '../dedupe.ts';
import { isParent } from '../dependencies.ts';
import { prepared, sql } from '../statement.ts';
import { jsonRows } from './json-rows.ts';
import { columnOf } from './patch-jobs.ts';

export const sqliteMerge: MergeStatements = {
  // An update that matches no row takes the write lock, which covers every key and job.
  exclusively: async (run, { tables }, work) => {
    await run(prepared(sql`update ${tables.job} set revision = revision where rowid = 0`));
    return work(run);
  },

  lockAwaiting: (t, hashes) => sql`select ${mergedColumns} ${awaitingOfKeys(t, hashes)}`,

  // MikroORM 6 returns no rows for a statement that starts with `delete`.
  deleteUnchanged: (t, jobs) => sql`
    with unchanged(row_id) as (
      select j.rowid from ${jsonRows(jobs, ['scope_hash', 'id', 'revision'])} as seen cross join ${t.job} j
      where j.scope_hash = seen.scope_hash and j.id = seen.id and j.revision = seen.revision
    )
    delete from ${t.job} where rowid in (select row_id from unchanged)
    returning scope_hash, id, ${isParent(t, { scopeHash: columnOf(t.job, 'scope_hash'), id: columnOf(t.job, 'id') })} as is_parent
  `,
};
