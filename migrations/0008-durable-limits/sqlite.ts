import { oneLine } from '../one-line.ts';

// Frozen: a released migration is never edited. Change the tables in a later one.

const tables = ['durable_job', 'durable_job_attempt', 'durable_recurring_job'];
const withFailureKey = ['durable_job', 'durable_recurring_job'];
const indexes = [
  'durable_job_key_claim',
  'durable_job_key_running',
  'durable_job_key_order',
  'durable_job_attempt_key',
  'durable_job_attempt_keyed',
];

export function addLimits(): string[] {
  return [
    ...tables.map(table => `alter table "${table}" add column "limit_key" text null`),
    ...withFailureKey.map(table => `alter table "${table}" add column "failure_limit_key" text null`),
    `create index "durable_job_key_claim" on "durable_job" (queue, name, version, priority desc, limit_key, next_run_at, created_at) where (state in ('queued')) is true and limit_key is not null`,
    `create index "durable_job_key_running" on "durable_job" (limit_key) where (state in ('running')) is true and limit_key is not null`,
    `create index "durable_job_key_order" on "durable_job" (limit_key, created_at, scope_hash, id) where limit_key is not null and (finished_at is null or state = 'interrupted')`,
    `create index "durable_job_attempt_key" on "durable_job_attempt" (limit_key, started_at) where limit_key is not null`,
    `create index "durable_job_attempt_keyed" on "durable_job_attempt" (started_at) where length(limit_key) > 0`,
    `create table "durable_job_key" (
      "limit_key" text not null,
      "paused" integer not null,
      "max_running" integer null,
      "max_starts" integer null,
      "period_ms" integer null,
      "changed_by" text null,
      "updated_at" bigint null,
      primary key ("limit_key"),
      constraint "durable_job_key_running_check" check (max_running is null or max_running >= 1),
      constraint "durable_job_key_rate_check" check ((max_starts is null) = (period_ms is null))
    )`,
    `create index "durable_job_key_set" on "durable_job_key" (limit_key) where paused or max_running is not null or max_starts is not null`,
  ].map(oneLine);
}

export function dropLimits(): string[] {
  return [
    `drop table "durable_job_key"`,
    ...indexes.map(index => `drop index "${index}"`),
    ...tables.map(table => `alter table "${table}" drop column "limit_key"`),
    ...withFailureKey.map(table => `alter table "${table}" drop column "failure_limit_key"`),
  ];
}
