import { oneLine } from '../one-line.ts';

// Frozen: a released migration is never edited. Change the tables in a later one.

export function addSteps(): string[] {
  return [
    `create table "durable_job_step" (
      "scope_hash" text not null,
      "job_id" text not null,
      "job_created_at" bigint not null,
      "name" text not null,
      "kind" text not null,
      "state" text not null,
      "value" text null,
      "deadline" bigint null,
      "total" integer not null,
      "batch_id" text null,
      "created_at" bigint not null,
      "updated_at" bigint not null,
      primary key ("scope_hash", "job_id", "job_created_at", "name")
    )`,
    `create index "durable_job_step_batch" on "durable_job_step" (state, batch_id) where batch_id is not null`,
  ].map(oneLine);
}

export function dropSteps(): string[] {
  // The members of a batch are dependencies of the batch's id, and nothing else would delete them.
  return [`delete from "durable_job_dependency" where job_id like 'batch %'`, `drop table "durable_job_step"`];
}
