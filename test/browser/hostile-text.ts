import type { MikroORM } from '@mikro-orm/core';
import { defineJob, type Jobs } from '../../src/index.ts';

/** Markup, script, quotes, template braces, a direction override, and a long word. */
export const hostile = `"><img src=x onerror=alert(1)><script>alert(2)</script>'{{7*7}}\${7*7} javascript:alert(3) \u202Eevil\u202C </textarea> ${'w'.repeat(8192)}`;
const shorter = hostile.slice(0, 120);
/** A job's id has only printable ASCII characters. */
const id = shorter.replace(/[^!-~]/g, '/');

interface Column {
  readonly name: string;
  readonly type: string;
}

/** Columns that reference other rows or have constraints, which only the library writes. */
const internal =
  /^(id|message_id|scope|.*_id|.*_hash|.*_sha256|.*token|state|on_interrupt|missed|overlap|failure_reason|stop_code|action|answer|keep|retry_policy|numbers|template|trace_parent|cron|time_zone)$/;
const documents: Readonly<Record<string, unknown>> = {
  payload: { [hostile]: hostile },
  payload_override: { text: hostile },
  'durable_job.result': { [hostile]: hostile },
  dedupe: { key: shorter, while: 'waiting', replace: false, maxDelayMs: null },
  failure: { id, name: shorter, state: 'failed', reason: 'timeout', message: hostile },
  details: { reason: hostile, [shorter]: hostile },
  'durable_job.metadata': { [shorter]: hostile, orderId: hostile },
  'durable_executor.metadata': { definitions: [{ name: hostile, version: shorter }], queues: [hostile], concurrency: 2 },
}; // prettier-ignore

/** Writes the text to every text column of every table. Scopes and ids get it when the jobs are created. */
export async function fillWithHostileText(jobs: Jobs, { em }: Pick<MikroORM, 'em'>): Promise<void> {
  const attack = defineJob<unknown>()({ name: 'attack' });
  const first = attack.create({}, { id: `1${id}`, scope: shorter });
  await jobs.submit([first, attack.create({}, { id: `2${id}`, scope: shorter, after: [first] })]);

  const run = <T>(statement: string, values: readonly unknown[] = []) =>
    (em.fork() as unknown as { execute: (statement: string, values: readonly unknown[]) => Promise<T> }).execute(
      statement,
      values,
    );
  await run(`update durable_job set result = '1', dedupe = '1', failure = '1' where name = 'attack'`);
  await run(`
    insert into durable_inbox_content (message_id, consumer, source, ordering_key, ordered, ordinal, state, due_at, document)
    select message_id, consumer, 'queue', 'key', true, 1, 'queued', 1, '{}' from durable_inbox_message where state <> 'processed'
  `);
  await run(`
    update durable_inbox_content set state = 'stored', token = 'holds', due_at = null
    where message_id = (select max(message_id) from durable_inbox_message where state = 'dead_lettered')
  `);
  const tables = await run<Array<{ name: string }>>(`select name from sqlite_master where name like 'durable_%' and type = 'table'`); // prettier-ignore
  for (const { name: table } of tables) {
    const columns = await run<Column[]>(`select name, type from pragma_table_info('${table}')`);
    for (const { name, type } of columns) {
      if (!/text|char/i.test(type) || internal.test(name)) continue;
      const document = documents[`${table}.${name}`] ?? documents[name];
      const longest = Number(/\d+/.exec(type)?.[0] ?? 10_000) - 6;
      const text = document === undefined ? hostile.slice(0, longest) : JSON.stringify(document);
      // Names are keys in some tables.
      const own = document === undefined ? ' || rowid' : '';
      await run(`update ${table} set ${name} = ?${own} where ${name} is not null`, [text]);
    }
  }
  await run(`
    update durable_inbox_content
    set consumer = (select min(consumer) from durable_inbox_message r where r.message_id = durable_inbox_content.message_id)
  `);
}
