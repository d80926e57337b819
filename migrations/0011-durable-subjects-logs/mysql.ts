// Frozen: a released migration is never edited. Change the tables in a later one.

const binary = 'character set utf8mb4 /*!80017 collate utf8mb4_0900_bin */ /*M! collate utf8mb4_nopad_bin */';

/** The index has its own statement: together with it, adding a column would rebuild the table. */
export function addColumns(schema?: string): string[] {
  const prefix = prefixOf(schema);

  return [
    `alter table ${prefix}durable_job add column subject varchar(255) ${binary}`,
    `alter table ${prefix}durable_job add column copy_of varchar(128) ${binary}`,
    `alter table ${prefix}durable_job_attempt add column log mediumtext ${binary}`,
    `alter table ${prefix}durable_recurring_job add column subject varchar(255) ${binary}`,
    `alter table ${prefix}durable_job add index durable_job_subject (subject, scope_hash)`,
  ];
}

export function dropColumns(schema?: string): string[] {
  const prefix = prefixOf(schema);

  return [
    `alter table ${prefix}durable_job drop index durable_job_subject`,
    `alter table ${prefix}durable_job drop column subject`,
    `alter table ${prefix}durable_job drop column copy_of`,
    `alter table ${prefix}durable_job_attempt drop column log`,
    `alter table ${prefix}durable_recurring_job drop column subject`,
  ];
}

function prefixOf(schema: string | undefined): string {
  return schema ? `\`${schema.replaceAll('`', '``')}\`.` : '';
}
