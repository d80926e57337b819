/*
 * Submits tasks to a remote platform. Read jobs.ts first, then client.ts; the rest is plumbing.
 */
import type { MikroORM } from '@mikro-orm/core';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { Jobs } from '../../src/index.ts';
import { TaskClient } from './client.ts';
import { openDatabase, type Place } from './database.ts';
import { demo } from './demo.ts';
import { enqueue, senderOf } from './jobs.ts';
import { Report } from './report.ts';
import { statusOf } from './status.ts';

const usage = `expected one of
  init
  enqueue <operation> <source>
  send --server <address>
  status <operation>
  demo
and, if you like, --data <folder> or --postgres <address>`;

await run().catch((error: unknown) => {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
});

async function run(): Promise<void> {
  const { values: options, positionals } = parseArgs({
    options: {
      server: { type: 'string' },
      data: { type: 'string', default: path.join(import.meta.dirname, '.data') },
      postgres: { type: 'string' },
    },
    allowPositionals: true,
  });
  const [command, operation = '', source = ''] = positionals;

  switch (`${command} ${positionals.length - 1}`) {
    case 'init 0':
      return (await openDatabase(options, { create: 'all' })).close();
    case 'enqueue 2':
      return withDatabase(async orm => {
        const isNew = await enqueue(new Jobs({ orm }), orm.em, new Report(operation, source));
        console.log(isNew ? 'stored' : 'already stored');
      });
    case 'status 1':
      return withDatabase(async orm => console.log(await statusOf(new Jobs({ orm }), orm.em, operation)));
    case 'send 0':
      return send(options, options.server);
    case 'demo 0':
      return demo(options);
    default:
      throw new Error(usage);
  }

  async function withDatabase(work: (orm: MikroORM) => Promise<void>): Promise<void> {
    const orm = await openDatabase(options);
    await work(orm).finally(() => orm.close());
  }
}

/** Runs until the process receives a signal. */
async function send(place: Place, server: string | undefined): Promise<void> {
  if (server === undefined) throw new Error('send requires --server <URL>. Use the URL that task-server prints.');
  const platform = new TaskClient(server);

  const jobs = new Jobs({ orm: await openDatabase(place) });
  jobs.stopOnSignals();
  await senderOf(jobs, platform).start();
  console.log('sending');
}
