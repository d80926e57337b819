import type { Micros } from '../../core/basics/clock.ts';
import type { DefinitionCounts, PeriodCounts } from '../../core/contracts/statistics-queries.ts';
import { readStored } from '../../core/job/stored-fields.ts';
import { sql, values, type Command, type Statement } from './statement.ts';
import { columnsOf, type TableRows } from './table-rows.ts';
import type { Tables } from './tables.ts';

const key = ['since', 'executor_id'] as const;

export function writeStatistics(t: Tables, { since, executorId, definitions }: PeriodCounts): Statement {
  return t.syntax.upsert({
    table: t.statistics,
    key,
    columns: [...key, 'numbers'],
    rows: values([[since, executorId, JSON.stringify(definitions)]]),
    overwrite: ['numbers'],
  });
}

/** A keyset page of statistics rows, in primary key order. */
export function readStatistics(
  t: Tables,
  after: { readonly since: Micros; readonly executorId: string },
  before: Micros,
  limit: number,
) {
  return sql`
    select ${columnsOf('statistics', ['since', 'executor_id', 'numbers'])} from ${t.statistics}
    where ${t.syntax.compare(key, '>', [after.since, after.executorId])} and since < ${before}
    order by since, executor_id
    limit ${limit}
  `;
}

export function pruneStatistics(t: Tables, before: Micros, limit: number): Command {
  const chosen = sql`
    select since, executor_id from ${t.statistics} where since < ${before} order by since, executor_id limit ${limit}
  `;

  return t.syntax.delete({ table: t.statistics, key, chosen, where: sql`since < ${before}` });
}

export function toPeriodCounts(row: TableRows['statistics']): PeriodCounts {
  return {
    since: Number(row.since),
    executorId: row.executor_id,
    definitions: readStored(row.numbers, numbers => numbers as DefinitionCounts[]) ?? [],
  };
}
