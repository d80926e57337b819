// Frozen: a released migration is never edited. Change the tables in a later one.

const tables = ['durable_job', 'durable_job_attempt', 'durable_recurring_job'];
const withFailureKey = ['durable_job', 'durable_recurring_job'];

export function addLimits(schema?: string): string[] {
  const prefix = schema ? `"${schema}".` : '';

  return [
    ...tables.map(table => `alter table ${prefix}"${table}" add column "limit_key" varchar(128) null`),
    ...withFailureKey.map(table => `alter table ${prefix}"${table}" add column "failure_limit_key" varchar(128) null`),
    `create index "durable_job_key_claim" on ${prefix}"durable_job" (queue, name, version, priority desc, limit_key, next_run_at, created_at) where (state in ('queued')) is true and limit_key is not null`,
    `create index "durable_job_key_running" on ${prefix}"durable_job" (limit_key) where (state in ('running')) is true and limit_key is not null`,
    `create index "durable_job_key_order" on ${prefix}"durable_job" (limit_key, created_at, scope_hash, id) where limit_key is not null and (finished_at is null or state = 'interrupted')`,
    `create index "durable_job_attempt_key" on ${prefix}"durable_job_attempt" (limit_key, started_at) where limit_key is not null`,
    `create index "durable_job_attempt_keyed" on ${prefix}"durable_job_attempt" (started_at) where length(limit_key) > 0`,
    `create table ${prefix}"durable_job_key" (
      "limit_key" varchar(128) not null,
      "paused" boolean not null,
      "max_running" int null,
      "max_starts" int null,
      "period_ms" int null,
      "changed_by" varchar(255) null,
      "updated_at" bigint null,
      primary key ("limit_key"),
      constraint "durable_job_key_running_check" check (max_running is null or max_running >= 1),
      constraint "durable_job_key_rate_check" check ((max_starts is null) = (period_ms is null))
    )`,
    `create index "durable_job_key_set" on ${prefix}"durable_job_key" (limit_key) where paused or max_running is not null or max_starts is not null`,
  ];
}

export function dropLimits(schema?: string): string[] {
  const prefix = schema ? `"${schema}".` : '';

  // The indexes are dropped with their column.
  return [
    `drop table ${prefix}"durable_job_key"`,
    ...tables.map(table => `alter table ${prefix}"${table}" drop column "limit_key"`),
    ...withFailureKey.map(table => `alter table ${prefix}"${table}" drop column "failure_limit_key"`),
  ];
}
