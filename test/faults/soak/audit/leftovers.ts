import { count, unbooked, type Em } from '../app/ledger.ts';

const withoutJob = (table: string) =>
  `${table} t where not exists (select 1 from durable_job j where j.scope_hash = t.scope_hash and j.id = t.job_id)`;

const forbiddenRows = {
  'jobs are stuck or have failed': `durable_job where state not in ('succeeded', 'cancelled')`,
  'attempts are still running': `durable_job_attempt where state = 'running'`,
  'messages are not sent': `durable_outbox_message where state <> 'sent'`,
  'received messages are not processed': `durable_inbox_message where state <> 'processed'`,
  'messages have not arrived': unbooked('message'),
  'typed messages have not arrived': unbooked('batched.relayed'),
  'numbered messages have not arrived': unbooked('sequenced'),
  'dead letters are not replayed': unbooked('replayed'),
  'live messages have not arrived': unbooked('live'),
  'dead letters are still stored': `durable_inbox_content where consumer <> ''`,
  'polled messages are not handled': unbooked('batched.polled'),
  'schedules are not removed': 'durable_recurring_job',
  'jobs are stored despite `keep`': `durable_job where keep = 'nothing' and state = 'succeeded' and attempt_count = 1`,
  'attempts have no job': withoutJob('durable_job_attempt'),
  'steps have no job': withoutJob('durable_job_step'),
  // The table also lists the members of each batch, under the batch's id.
  'dependencies have no job or batch': `${withoutJob('durable_job_dependency')} and not exists (
    select 1 from durable_job_step s where s.scope_hash = t.scope_hash and s.batch_id = t.job_id
  )`,
};

/** Describes the rows that must not exist once the application has drained. */
export async function leftovers(em: Em): Promise<string[]> {
  const found: string[] = [];
  for (const [description, rows] of Object.entries(forbiddenRows)) {
    const total = await count(em, rows);
    if (total > 0) found.push(`${total} ${description}`);
  }

  return found;
}
