import type { Invocation } from '../commands/command.ts';
import { withClient, type Client } from '../orm/with-client.ts';
import type { Check } from './check.ts';

const channel = 'mikro_orm_jobs_doctor';
const timeoutMs = 2000;

/** Executors learn of new jobs through NOTIFY, which a pooler in transaction mode doesn't forward. */
export const pooler: Check = {
  name: 'notifications arrive',
  on: 'postgresql',
  run: async invocation => {
    const isDelivered = await withClient(invocation.orm, async client => {
      const { rows } = await client.query('select pg_backend_pid() as pid');
      return rows[0]!.pid === client.processID || receivesNotification(client, invocation);
    });

    return isDelivered !== false
      ? []
      : [
          {
            level: 'risky',
            problem: "A connection pooler doesn't forward notifications, so new jobs wait until an executor polls.",
            remedy: ["Bypass the pooler: new Jobs({ orm, notifications: { connectionString: 'postgresql://…' } })"],
          },
        ];
  },
};

async function receivesNotification(client: Client, { terminal }: Invocation): Promise<boolean> {
  const received = new AbortController();
  client.on('notification', () => received.abort());
  await client.query(`listen ${channel}`);
  await client.query(`notify ${channel}`);
  // Run another query: the client reads pending notifications along with a response.
  await client.query('select 1');
  await terminal.wait(timeoutMs, received.signal);
  await client.query(`unlisten ${channel}`);

  return received.signal.aborted;
}
