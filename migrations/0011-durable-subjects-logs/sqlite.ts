// Frozen: a released migration is never edited. Change the tables in a later one.

const columns = [
  ['durable_job', 'subject'],
  ['durable_job', 'copy_of'],
  ['durable_job_attempt', 'log'],
  ['durable_recurring_job', 'subject'],
];

export function addColumns(): string[] {
  return [
    ...columns.map(([table, name]) => `alter table "${table}" add column "${name}" text null`),
    `create index "durable_job_subject" on "durable_job" (subject, scope_hash, finished_at) where subject is not null`,
  ];
}

export function dropColumns(): string[] {
  return [
    `drop index "durable_job_subject"`,
    ...columns.map(([table, name]) => `alter table "${table}" drop column "${name}"`),
  ];
}
