import { alterOnMysql, type TablePart } from '../alter-on-mysql.ts';

// Frozen: a released migration is never edited. Change the tables in a later one.

const binary = 'character set utf8mb4 /*!80017 collate utf8mb4_0900_bin */ /*M! collate utf8mb4_nopad_bin */';

const parts: readonly TablePart[] = [
  { table: 'durable_job', kind: 'column', name: 'subject', definition: `varchar(255) ${binary}` },
  { table: 'durable_job', kind: 'column', name: 'copy_of', definition: `varchar(128) ${binary}` },
  { table: 'durable_job_attempt', kind: 'column', name: 'log', definition: `mediumtext ${binary}` },
  { table: 'durable_recurring_job', kind: 'column', name: 'subject', definition: `varchar(255) ${binary}` },
  { table: 'durable_job', kind: 'index', name: 'durable_job_subject', definition: '(subject, scope_hash)' },
];

export function addColumns(schema?: string): string[] {
  return alterOnMysql('add', parts, schema);
}

export function dropColumns(schema?: string): string[] {
  return alterOnMysql('drop', [...parts].reverse(), schema);
}
