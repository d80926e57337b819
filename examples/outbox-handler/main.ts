/*
 * A shop's message handler. Read messages.ts (what a message causes) and jobs.ts (what runs later); the rest is plumbing.
 *
 *   npm run example -- [--messages <file, or - for standard input>] [--data <folder>] [--fresh]
 *                      [--postgres [<address>] | --mysql [<address>]]
 */
import type { MikroORM } from '@mikro-orm/core';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { activeStates, Job, Jobs } from '../../src/index.ts';
import { deliverAll, printed } from './broker.ts';
import { openMysql, openPostgres, openSqlite, prepare } from './database.ts';
import { handlersOf } from './jobs.ts';
import { logger } from './log.ts';
import { handle } from './messages.ts';
import { report } from './report.ts';

const { values: options, positionals } = parseArgs({
  options: {
    messages: { type: 'string', default: path.join(import.meta.dirname, 'messages.jsonl') },
    data: { type: 'string', default: path.join(import.meta.dirname, '.data') },
    fresh: { type: 'boolean', default: false },
    postgres: { type: 'boolean', default: false },
    mysql: { type: 'boolean', default: false },
  },
  allowPositionals: true,
});

if (options.postgres) {
  const server = await serverAt(positionals[0] ?? process.env.EXAMPLE_PG_URL, 'postgres');
  await runOn(await openPostgres(server.url));
  await server.stop();
} else if (options.mysql) {
  const server = await serverAt(positionals[0] ?? process.env.EXAMPLE_MYSQL_URL, 'mysql');
  await runOn(await openMysql(server.url));
  await server.stop();
} else {
  await runOn(await openSqlite(options.data));
}

async function runOn(orm: MikroORM): Promise<void> {
  await prepare(orm, options);

  const jobs = new Jobs({
    orm,
    logger,
    // Short times keep the example fast: after a crash, a message stays locked until its lease expires.
    unitOfWork: { lease: '2s', busyCheckEvery: '100ms', retry: { base: '200ms', jitter: 0 } },
  });
  // Only one process runs at a time, so the jobs of a killed one are recovered immediately, without a lease.
  const executor = jobs.executor({ handlers: handlersOf(jobs), concurrency: 4, lease: false });

  // Publishes the messages that were committed to the outbox. The timeout is short to keep the example fast.
  const relay = jobs.relay({ transport: printed, timeout: '250ms' });

  await executor.start();
  await relay.start();
  await deliverAll(options.messages, message => handle(jobs, message));
  process.exitCode = (await isSettled(orm, jobs)) ? 0 : 1;
  await jobs.stop();

  console.log(await report(orm.em));
  await orm.close();
}

/** Waits, for a limited time, until no job is due within the next minute and every message is sent. */
async function isSettled(orm: MikroORM, jobs: Jobs): Promise<boolean> {
  for (let tries = 0; tries < 600; tries++) {
    const soon = (Date.now() + 60_000) * 1000; // timestamps are stored in microseconds
    const left = await orm.em.fork().count(Job, { state: { $in: activeStates }, nextRunAt: { $lt: soon } });
    if (left === 0 && (await jobs.outbox.counts()).pending === 0) return true;
    await wait(100);
  }

  return false;
}

/** Starts a server unless an address is given. That helper is only for the example, so it is imported lazily. */
async function serverAt(url: string | undefined, kind: 'postgres' | 'mysql') {
  if (url !== undefined) return { url, stop: async () => {} };
  const { installedMysql, startOwnServer } = await import('./own-server.ts');

  return startOwnServer(kind === 'mysql' ? installedMysql() : kind, path.resolve(options.data));
}
