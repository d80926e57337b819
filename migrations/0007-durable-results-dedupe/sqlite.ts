// Frozen: a released migration is never edited. Change the tables in a later one.

const columns = ['result', 'dedupe_hash', 'dedupe', 'failure'];

export function addColumns(): string[] {
  return [
    ...columns.map(name => `alter table "durable_job" add column "${name}" text null`),
    `create index "durable_job_dedupe" on "durable_job" (dedupe_hash) where dedupe_hash is not null and unique_hash is null and finished_at is null`,
  ];
}

export function dropColumns(): string[] {
  return [`drop index "durable_job_dedupe"`, ...columns.map(name => `alter table "durable_job" drop column "${name}"`)];
}
