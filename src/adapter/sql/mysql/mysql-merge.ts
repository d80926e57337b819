import { slicesOf } from '../../../core/basics/slices.ts';
import { compareTexts } from '../../../core/basics/text.ts';
import { awaitingOfKeys, isAwaitingKey, mergedColumns, type MergeStatements } from '../dedupe.ts';
import { isParent } from '../dependencies.ts';
import { runnerOf, sql, type Row } from '../statement.ts';
import { byPrimaryKey, hasKeyOf, isOneOfJobs, jobKeysOf } from './by-key.ts';
import { deleteByKey } from './mysql-syntax.ts';
import { rowVersion } from './patch-jobs.ts';
import { lockWithin } from './time-limit.ts';

/** Jobs per locking read, whose time limit also counts the reading. */
const jobsPerLock = 500;

/**
 * The locks of a key's awaiting jobs take the place of an advisory lock: of two merges, the one that reads later finds
 * every job that the other holds. Each locks its jobs in the order of the primary key.
 */
export const mysqlMerge: MergeStatements = {
  // A write can wait too, for the unique key of a job that an application has staged. Its timeout counts whole seconds.
  exclusively: async (run, { waitMs }, work) => {
    await run(sql`set @durable_job_lock_wait = @@innodb_lock_wait_timeout, innodb_lock_wait_timeout = 1`);
    try {
      return await work(
        runnerOf(each => (/for update\s*$/.test(each.sql) ? lockWithin(run, waitMs, each) : run(each))),
      );
    } finally {
      await run(sql`set innodb_lock_wait_timeout = @durable_job_lock_wait`);
    }
  },

  lockAwaiting: (t, hashes) => async run => {
    const found = await run(sql`select j.scope_hash, j.id ${awaitingOfKeys(t, hashes)}`);
    const keys = jobKeysOf(found).sort((a, b) => compareTexts(a.join(''), b.join('')));
    const locked: Row[][] = [];
    for (const some of slicesOf(keys, jobsPerLock)) {
      const read = sql`select ${mergedColumns}, ${rowVersion} from ${t.job} j ${byPrimaryKey}`;
      locked.push(await run(sql`${read} where ${isOneOfJobs(some)} and ${isAwaitingKey} for update`));
    }

    return locked.flat();
  },

  deleteUnchanged: (t, jobs) => async run => {
    const rows = await run(sql`
      select j.scope_hash, j.id, ${isParent(t, { scopeHash: 'j.scope_hash', id: 'j.id' })} as is_parent
      from ${t.job} j ${byPrimaryKey} where ${hasKeyOf(['scope_hash', 'revision', 'id'], jobs)} for update
    `);
    if (rows.length > 0) {
      await run(deleteByKey(t.job, isOneOfJobs(jobKeysOf(rows))));
    }

    return rows;
  },

  // MariaDB's duplicate check also locks the index entry after the key. If an open transaction has staged that one, the
  // merge would wait for it or deadlock with it. A new value that sorts after every hash makes it the merge's own entry.
  beforeTakingKeys: (t, jobs) => sql`
    update ${t.job} j ${byPrimaryKey} set unique_hash = concat('z', uuid()) where ${isOneOfJobs(jobKeysOf(jobs))}
  `,
};
