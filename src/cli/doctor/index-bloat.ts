import { formatNumber } from '../output/format.ts';
import { queryRows, type Check, type Finding } from './check.ts';
import { isLibraryTable } from './tables.ts';

/** Under steady pruning, healthy indexes were measured at two to four times their estimated rebuilt size. */
const maxNormalRatio = 5;
/** Less isn't worth a reindex, and an ordinary backlog leaves as much behind. */
const minWastedBytes = 50_000_000;
/** The header, line pointer and average padding of an index entry. */
const entryOverheadBytes = 16;
const fillFactor = 0.9;

interface Sizes {
  readonly name: string;
  readonly actual: number;
  readonly rebuilt: number;
}

/**
 * PostgreSQL frees an index page only when it is empty. Ids and creation times ascend, so no new entry refills the page
 * of a job that outlives its pruned neighbours, as failed jobs do by default. InnoDB and SQLite merge such pages.
 */
export const indexBloat: Check = {
  name: 'no index bloat',
  on: 'postgresql',
  run: async invocation => {
    const tables = await queryRows<Sizes>(invocation, selectSizes(isLibraryTable(invocation.orm)));

    return tables
      .filter(({ actual, rebuilt }) => actual > rebuilt * maxNormalRatio && actual - rebuilt > minWastedBytes)
      .map(adviceFor);
  },
};

/**
 * Reads only the catalog. Vacuum and analyze record `relpages` and `reltuples` together, so unlike the file's current
 * size, the pages can't be ahead of the entries. An index without column statistics is left out. The sum per table keeps
 * the indexes of waiting rows, which are empty after every backlog, from deciding alone.
 */
function selectSizes(isIncluded: string): string {
  return `
    select t.oid::regclass::text as name,
      sum(x.relpages::float8) * current_setting('block_size')::int as actual,
      sum(greatest(x.reltuples::float8, 0) * (entry.width + ${entryOverheadBytes})) / ${fillFactor} as rebuilt
    from pg_class t
    join pg_namespace n on n.oid = t.relnamespace
    join pg_index i on i.indrelid = t.oid
    join pg_class x on x.oid = i.indexrelid
    join pg_am am on am.oid = x.relam and am.amname = 'btree'
    join lateral (
      select sum(s.avg_width) as width, count(*) as columns
      from pg_attribute a
      join pg_stats s on s.schemaname = n.nspname and s.tablename = t.relname and s.attname = a.attname
      where a.attrelid = t.oid and a.attnum = any (i.indkey)
    ) entry on entry.columns = i.indnatts
    where ${isIncluded}
    group by t.oid
    order by actual desc`;
}

function adviceFor({ name, actual, rebuilt }: Sizes): Finding {
  const megabytes = (bytes: number) => `${formatNumber(Math.ceil(bytes / 1e6))} MB`;

  return {
    level: 'advice',
    problem: `The indexes of ${name} are mostly empty: they take ${megabytes(actual)}, and need about ${megabytes(rebuilt)}.`,
    remedy: [
      `reindex table concurrently ${name}`,
      'If they grow again, prune the rows that outlive the others, such as failed jobs with `retention.failed`.',
    ],
  };
}
