// Frozen: a released migration is never edited. Change the tables in a later one.

export function addColumns(schema?: string): string[] {
  const prefix = schema ? `"${schema}".` : '';

  return [
    `alter table ${prefix}"durable_job" add column "result" text null, add column "dedupe_hash" varchar(64) null, add column "dedupe" text null, add column "failure" text null`,
    `create index "durable_job_dedupe" on ${prefix}"durable_job" (dedupe_hash) where dedupe_hash is not null and unique_hash is null and finished_at is null`,
  ];
}

export function dropColumns(schema?: string): string[] {
  const prefix = schema ? `"${schema}".` : '';

  return [
    `drop index ${prefix}"durable_job_dedupe"`,
    `alter table ${prefix}"durable_job" drop column "result", drop column "dedupe_hash", drop column "dedupe", drop column "failure"`,
  ];
}
