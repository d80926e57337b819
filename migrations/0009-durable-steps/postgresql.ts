// Frozen: a released migration is never edited. Change the tables in a later one.

export function addSteps(schema?: string): string[] {
  const prefix = schema ? `"${schema}".` : '';

  return [
    `create table ${prefix}"durable_job_step" (
      "scope_hash" varchar(64) not null,
      "job_id" varchar(128) not null,
      "job_created_at" bigint not null,
      "name" varchar(128) not null,
      "kind" varchar(16) not null,
      "state" varchar(16) not null,
      "value" text null,
      "deadline" bigint null,
      "total" int not null,
      "batch_id" varchar(128) null,
      "created_at" bigint not null,
      "updated_at" bigint not null,
      primary key ("scope_hash", "job_id", "job_created_at", "name")
    )`,
    `create index "durable_job_step_batch" on ${prefix}"durable_job_step" (state, batch_id) where batch_id is not null`,
  ];
}

export function dropSteps(schema?: string): string[] {
  const prefix = schema ? `"${schema}".` : '';

  // The members of a batch are dependencies of the batch's id, and nothing else would delete them.
  return [
    `delete from ${prefix}"durable_job_dependency" where job_id like 'batch %'`,
    `drop table ${prefix}"durable_job_step"`,
  ];
}
