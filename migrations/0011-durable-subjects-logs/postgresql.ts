// Frozen: a released migration is never edited. Change the tables in a later one.

export function addColumns(schema?: string): string[] {
  const prefix = schema ? `"${schema}".` : '';

  return [
    `alter table ${prefix}"durable_job" add column "subject" varchar(255) null, add column "copy_of" varchar(128) null`,
    `alter table ${prefix}"durable_job_attempt" add column "log" text null`,
    `alter table ${prefix}"durable_recurring_job" add column "subject" varchar(255) null`,
    `create index "durable_job_subject" on ${prefix}"durable_job" (subject, scope_hash, finished_at) where subject is not null`,
  ];
}

export function dropColumns(schema?: string): string[] {
  const prefix = schema ? `"${schema}".` : '';

  // The index is dropped with its column.
  return [
    `alter table ${prefix}"durable_job" drop column "subject", drop column "copy_of"`,
    `alter table ${prefix}"durable_job_attempt" drop column "log"`,
    `alter table ${prefix}"durable_recurring_job" drop column "subject"`,
  ];
}
