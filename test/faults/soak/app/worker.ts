// One process of the application. It reads commands from stdin, writes reports to stdout, and stops on SIGTERM.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import nodeModule from 'node:module';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { getHeapCodeStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { EntityManager } from '@mikro-orm/core';
import * as library from '../../../../src/index.ts';
import { jobEntities, Jobs, type JobsEvent, type LogFields, type Message, type Unit } from '../../../../src/index.ts';
import { brokerAt } from '../../../brokers/programs/broker-at.ts';
import { closeOrm, openOrm, type Driver } from '../../../support/orm.ts';
import { trailSchema } from '../../../support/trail.entity.ts';
import { baseFeatures, ship } from './base-features.ts';
import { deadLetters, isPlannedDeadLetter } from './dead-letters.ts';
import { book, type Em } from './ledger.ts';
import { LiveJobs } from './live-jobs.ts';
import { newFeatures } from './new-features.ts';
import { sharedTransactions } from './shared-transactions.ts';
import { chance, type Features, type Shop } from './shop.ts';
import { subscriptions } from './subscriptions.ts';
import { workflows } from './workflows.ts';

export interface WorkerSettings {
  readonly driver: Driver;
  readonly dbName: string;
  readonly liveFolder: string;
  readonly brokerUrl: string | null;
}

export type Command = 'serve' | 'burst' | 'poll' | 'operate' | 'live' | 'unschedule' | 'measure';

export type Report =
  | { readonly type: 'ready' | 'ended' | 'callback began' | 'callback ended' }
  | { readonly type: 'started'; readonly executorId: string; readonly name: string }
  | { readonly type: 'replay'; readonly subject: string }
  | { readonly type: 'heap'; readonly mib: number }
  | { readonly type: 'overlap'; readonly key: string; readonly pid: number }
  | { readonly type: 'log'; readonly event: string; readonly error?: string };

/** Further commands are dropped, so that requests don't pile up in the heap during an outage. */
const maxPendingCommands = 20;
const retention = '1m';
const settings = JSON.parse(process.argv[2]!) as WorkerSettings;
const logger = { info: () => {}, warn: log, error: log };
const live = new LiveJobs(settings.liveFolder);

// A top-level await would deadlock with a chunk of the bundle that imports this one.
void main();

async function main(): Promise<void> {
  const terminated = once(process, 'SIGTERM');
  const { brokerUrl } = settings;
  const onKafka = brokerUrl?.startsWith('kafka:') ? await import('./kafka.ts') : null;
  const broker = brokerUrl === null ? null : (onKafka?.kafkaAt(brokerUrl, logger) ?? brokerAt(brokerUrl, { logger }));
  const orm = await retry(() => openOrm(settings.driver, [...jobEntities, trailSchema], { dbName: settings.dbName }));
  const jobs = new Jobs<Em>({ orm, logger });
  jobs.events.subscribe(reportAttempt);

  const shop: Shop = {
    jobs,
    fork: () => orm.em.fork(),
    hasBroker: broker !== null,
    prunesReceipts: onKafka === null,
    work,
  };
  const features = [baseFeatures(shop), newFeatures(shop), workflows(shop)];
  const shared = sharedTransactions(shop);
  const subscribed = subscriptions(shop);
  const dead = broker && deadLetters(shop, subject => report({ type: 'replay', subject }));
  const sequences = onKafka?.sequences(shop, phase => report({ type: `callback ${phase}` })) ?? null;
  const routes = [shared, sequences].flatMap(part => (part === null ? [] : [part.messageHandler]));
  routes.push(...(dead?.messageHandlers ?? []));
  const handle = library.routeMessages(routes, { otherwise: handleOrder });

  const executor = jobs.executor({
    handlers: [...features, shared, subscribed].flatMap(part => part.handlers),
    retention: { succeeded: retention, cancelled: retention, audit: retention },
  });
  const relay = broker && jobs.relay({ transport: broker.transport, retention });
  await retry(() => executor.start());
  for (const { schedule } of features) await retry(schedule);
  await retry(async () => relay?.start());
  const consumer = await retry(async () => broker?.consume(jobs as never, handle));
  const stopCommands = acceptCommands(shop, features, shared, subscribed, dead, sequences);
  // Node.js writes the cache at the exit, which a killed process never reaches.
  (nodeModule as unknown as { flushCompileCache(): void }).flushCompileCache();
  report({ type: 'ready' });

  await terminated;
  await stopCommands();
  await Promise.all([consumer?.stop(), relay?.stop(), executor.stop()]);
  await closeOrm(orm);
}

async function handleOrder(unit: Unit<EntityManager>, { content: order }: Message): Promise<void> {
  await book(unit.em as Em, 'message', order);
  await unit.stage(ship.create({ order }));
  if (chance(0.05)) throw new Error('a planned failure');
}

function acceptCommands(
  { jobs }: Shop,
  features: readonly Features[],
  shared: ReturnType<typeof sharedTransactions>,
  subscribed: ReturnType<typeof subscriptions>,
  dead: ReturnType<typeof deadLetters> | null,
  sequences: Pick<Features, 'serve'> | null,
): () => Promise<unknown> {
  const pending = new Set<Promise<unknown>>();
  const commands: Record<Command, (argument: string) => Promise<unknown>> = {
    serve: async () => {
      for (const { serve } of features) await serve(randomUUID());
      await sequences?.serve(randomUUID());
    },
    burst: async () => {
      await shared.burst(randomUUID());
      await subscribed.burst(randomUUID());
      await dead?.burst(randomUUID());
    },
    poll: async () => shared.poll(),
    operate: async () => {
      for (const { operate } of features) await operate();
      await dead?.replay();
    },
    live: async subject => dead?.sendLive(subject),
    unschedule: () => jobs.recurring.replaceAll({}),
    measure: async () => report({ type: 'heap', mib: heapMiB() }),
  };

  const lines = createInterface(process.stdin).on('line', line => {
    const [command, argument] = line.split(' ') as [Command, string];
    if (pending.size >= maxPendingCommands) return log({ event: `${command}_dropped` });

    const running: Promise<unknown> = commands[command](argument)
      .catch((error: unknown) => log({ event: `${command}_failed`, error }))
      .finally(() => pending.delete(running));
    pending.add(running);
  });

  return () => {
    lines.removeAllListeners('line');
    return Promise.all(pending);
  };
}

async function work(key: string): Promise<void> {
  const pid = live.begin(key);
  if (pid !== null) report({ type: 'overlap', key, pid });

  await delay(Math.random() * 300);
  live.end(key);
}

async function retry<T>(start: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await start();
    } catch (error) {
      log({ event: 'start_failed', error });
      await delay(200);
    }
  }
}

/** The heap in use after garbage collection, without the code that V8 keeps compiling for a long time. */
function heapMiB(): number {
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  const { heapUsed } = process.memoryUsage();
  const code = getHeapCodeStatistics();

  return (heapUsed - code.code_and_metadata_size - code.bytecode_and_metadata_size) / 2 ** 20;
}

function reportAttempt(event: JobsEvent): void {
  if (event.event === 'attempt_started') report({ type: 'started', executorId: event.executorId, name: event.name });
  if (event.event === 'attempt_settled' || event.event === 'attempt_lost') report({ type: 'ended' });
}

function log({ event, error, messageId }: LogFields): void {
  if (event === 'message_rejected' && isPlannedDeadLetter(messageId)) return log({ event: 'planned_rejection' });

  report({ type: 'log', event, error: error instanceof Error ? String(error) : undefined });
}

function report(line: Report): void {
  process.stdout.write(`${JSON.stringify(line)}\n`);
}
