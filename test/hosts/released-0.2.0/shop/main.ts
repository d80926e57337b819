/*
 * A shop's message handler. Read messages.ts (what a message causes) and jobs.ts (what runs later); the rest is plumbing.
 *
 *   npm run example -- [--messages <file, or - for standard input>] [--data <folder>] [--fresh]
 *                      [--postgres <address>]
 */
import type { MikroORM } from '@mikro-orm/core';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { activeStates, Job, Jobs } from 'mikro-orm-jobs';
import { deliverAll, printed } from './broker.ts';
import { openPostgres, openSqlite, prepare } from './database.ts';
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
  },
  allowPositionals: true,
});

if (!options.postgres) {
  await runOn(await openSqlite(options.data));
} else {
  await runOn(await openPostgres(positionals[0]!));
}

async function runOn(orm: MikroORM): Promise<void> {
  await prepare(orm, options);

  const jobs = new Jobs({
    orm,
    logger,
    // Short, so that nobody waits for an example: after a kill, a message is held for as long as its lease.
    unitOfWork: { lease: '2s', busyCheckEvery: '100ms', retry: { base: '200ms', jitter: 0 } },
  });
  // One process at a time: what a killed one left running is recovered at once, not after its lease.
  const executor = jobs.executor({ handlers: handlersOf(jobs), concurrency: 4, lease: false });

  // Sends what the messages' transactions have left in the outbox. A short timeout, for the same reason.
  const relay = jobs.relay({ transport: printed, timeout: '250ms' });

  await executor.start();
  await relay.start();
  await deliverAll(options.messages, message => handle(jobs, message));
  process.exitCode = (await isSettled(orm, jobs)) ? 0 : 1;
  await relay.stop();
  await executor.stop();

  console.log(await report(orm.em));
  await orm.close();
}

/** Waits until no job is left that is due within the next minute, and no message that isn't sent; not for ever. */
async function isSettled(orm: MikroORM, jobs: Jobs): Promise<boolean> {
  for (let tries = 0; tries < 600; tries++) {
    const soon = (Date.now() + 60_000) * 1000; // instants are stored in microseconds
    const left = await orm.em.fork().count(Job, { state: { $in: activeStates }, nextRunAt: { $lt: soon } });
    if (left === 0 && (await jobs.outbox.counts()).pending === 0) return true;
    await wait(100);
  }

  return false;
}
