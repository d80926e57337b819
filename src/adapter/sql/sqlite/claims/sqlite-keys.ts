import { jobsInTurns, keepOfStarted } from '../../claims/keyed.ts';
import type { KeyFragments, KeyStatements } from '../../claims/key-statements.ts';
import { standardKeyStatements } from '../../limit-keys.ts';
import { opaqueLimit } from '../../syntax.ts';
import { prepared, Raw, sql } from '../../statement.ts';
import { startDueJobs } from './claim-jobs.ts';
import { startWithAttempts } from './start-with-attempts.ts';

export const keyFragments: KeyFragments = {
  rowId: new Raw('rowid'),
  least: new Raw('min'),
  jsonArray: new Raw('json_array'),
  keyLock: new Raw(''),

  // Unlike that of `jsonRows`, the text doesn't depend on the values, so it is prepared once.
  rows: (rows, types) => {
    const names = Object.keys(types) as Array<keyof typeof types>;
    const elements = JSON.stringify(rows.map(row => names.map(name => row[name])));
    const columns = names.map((name, index) => `json_extract(element, '$[${index}]') as ${name}`);

    return sql`(
      with elements(element) as materialized (select value from json_each(${elements}))
      select ${new Raw(columns.join(', '))} from elements
    )`;
  },

  joinJobs: (t, { where, orderBy, limit }) => sql`cross join ${t.job} j on j.rowid in (
    select j.rowid from ${t.job} j where ${where} order by ${orderBy} limit ${opaqueLimit(limit)}
  )`,
};

export const sqliteKeys: KeyStatements = {
  ...standardKeyStatements(keyFragments),

  // An update that matches no row takes the database's write lock, so keys need no rows of their own.
  lockKeys: async (run, t, keys) => {
    await run(prepared(sql`update ${t.job} set revision = revision where rowid = 0`));
    return keys;
  },

  claimJobs: (session, claim) => {
    const { tables } = session;
    const update = startDueJobs(tables, claim, sql`select row_id from due`, sql`, keep = ${keepOfStarted}`);

    return startWithAttempts(
      session,
      prepared(sql`with ${jobsInTurns(tables, keyFragments, claim, sql`true`)} ${update}`),
    );
  },
};
