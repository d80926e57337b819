// Upgrades an application under load, kills its processes, and audits the result. README.md has the method and flags.
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { jobEntities } from '../../../src/index.ts';
import { lastRelease } from '../../released/releases.ts';
import { createOrm, dbNameOf, dropOrm } from '../../support/orm.ts';
import { createJournal } from '../../support/start-journal.ts';
import { createTrailTable } from '../../support/trail.entity.ts';
import { createBalances } from './app/dead-letters.ts';
import { createLedger } from './app/ledger.ts';
import { createAccounts } from './app/shop.ts';
import { audit } from './audit/audit.ts';
import { leftovers } from './audit/leftovers.ts';
import { bundle, type Bundle } from './bundle.ts';
import { Fleet } from './fleet.ts';
import { Monitor } from './monitor.ts';
import { options } from './options.ts';
import { pause } from './pause.ts';
import { RestartableBroker } from './restartable-broker.ts';
import { RestartableDatabase } from './restartable-database.ts';
import type { Release } from './worker-process.ts';

/** Covers a relay's lease, an inbox lease and an executor's lease, one after the other. */
const drainMs = 300_000;
/** Twice the retention of the inbox, which is the last table to level off. */
const longRunMinutes = 16;
const requestMs = 1000 / (options.rate * options.processes);
const requestsPerBurst = 10;

const { driver } = options;
const broker = options.broker === 'none' ? null : await RestartableBroker.start(options.broker);
const server = driver === 'sqlite' ? null : await RestartableDatabase.start(driver);
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-soak-'));
const orm = await createOrm(driver, jobEntities, { file: true, createSchema: false });
const em = orm.em.fork();
const fleet = new Fleet(options.seed);
const monitor = new Monitor(em, fleet);
const load = setInterval(() => fleet.sendToAny('serve'), requestMs);
const operator = setInterval(() => fleet.sendToFirst('operate'), 10_000);

try {
  log(`seed ${options.seed}, ${driver}, broker ${options.broker}`);
  await deploy();
  const minutes = await soak();
  await drain();
  await report(minutes);
} finally {
  [load, operator].forEach(clearInterval);
  await fleet.stop('SIGKILL');
  await dropOrm(orm).catch(() => {});
  await server?.stop();
  await broker?.stop();
  fs.rmSync(folder, { recursive: true, force: true });
}

/** Follows docs/upgrading.md: migrate first, and then deploy. */
async function deploy(): Promise<void> {
  const current = await bundle(path.join(folder, 'current'));
  const first = options.upgrade ? await bundle(path.join(folder, 'previous'), lastRelease.commit) : current;

  await migrate(first);
  await createLedger(em, driver);
  await createAccounts(em);
  await createBalances(em);
  await em.execute(createTrailTable);
  await createJournal(sql => em.execute(sql), driver);
  await fleet.open(releaseOf(first), options.processes);

  if (first !== current) {
    log(`running ${lastRelease.version}`);
    await delay(15_000);
    await migrate(current);
    await delay(10_000);
    log('deploying the current library');
    await fleet.deploy(releaseOf(current), 5000);
  }
}

async function migrate(build: Bundle): Promise<void> {
  const { stdout } = await promisify(execFile)(process.execPath, [build.migrate, driver, dbNameOf(orm)], {
    cwd: folder,
  });
  log(stdout.trim());
}

function releaseOf({ worker }: Bundle): Release {
  const liveFolder = path.join(folder, 'live');
  return { program: worker, driver, dbName: dbNameOf(orm), liveFolder, brokerUrl: broker?.url ?? null };
}

/** @returns its duration in minutes */
async function soak(): Promise<number> {
  const began = performance.now();
  const over = new AbortController();
  if (options.minutes !== null) setTimeout(() => over.abort(), options.minutes * 60_000).unref();

  await Promise.all([
    fleet.disturb(options, over),
    options['restart-database'] ? server?.restartUntil(over.signal) : null,
    options['restart-broker'] ? broker?.restartUntil(over.signal) : null,
    burstUntil(over.signal),
    sampleUntil(over.signal),
  ]).finally(() => over.abort());
  await monitor.sample();

  return (performance.now() - began) / 60_000;
}

/** Begins after the upgrade, because the consumers of an earlier release may not handle these messages. */
async function burstUntil(over: AbortSignal): Promise<void> {
  while (!over.aborted) {
    fleet.sendToAny('burst');
    await pause((requestsPerBurst * requestMs) / 2, over);
    fleet.sendToAny('poll');
    fleet.sendToAny('poll');
    await pause((requestsPerBurst * requestMs) / 2, over);
  }
}

async function sampleUntil(over: AbortSignal): Promise<void> {
  while (!over.aborted) {
    fleet.sendToFirst('measure');
    await pause(15_000, over);
    await monitor.sample().then(
      ({ durable_job, heapMiB }) => {
        const { kills, attempts } = fleet.counts;
        log(`${kills} kills, ${attempts} attempts, ${durable_job} stored jobs, heap ${heapMiB!.toFixed(1)} MiB`);
      },
      (error: unknown) => log(`no sample: ${String(error)}`),
    );
  }
}

async function drain(): Promise<void> {
  const deadline = performance.now() + drainMs;
  clearInterval(load);
  log('draining');

  // The tables are read one by one, so a single clean pass can miss work that moves between them.
  for (let cleanPasses = 0; cleanPasses < 2 && performance.now() < deadline;) {
    fleet.sendToFirst('unschedule');
    fleet.sendToFirst('poll');
    await delay(3000);
    cleanPasses = (await leftovers(em)).length === 0 ? cleanPasses + 1 : 0;
  }
  await fleet.stop('SIGTERM');
}

async function report(minutes: number): Promise<void> {
  const isLong = minutes >= longRunMinutes;
  const { problems, ...found } = await audit(em, {
    fleet,
    samples: monitor.samples,
    broker: options.broker,
    isLong,
  });

  console.log({
    events: fleet.events,
    ...fleet.counts,
    recoverySeconds: fleet.recoverySeconds,
    ...monitor.interruptions,
    databaseRestarts: server?.restarts,
    brokerRestarts: broker?.restarts,
    ...found,
  });
  if (!isLong) log(`growth and feature coverage are not judged in a soak of less than ${longRunMinutes} minutes`);
  problems.slice(0, 50).forEach(problem => console.log(`PROBLEM ${problem}`));
  log(`${problems.length} problems`);
  process.exitCode = problems.length === 0 ? 0 : 1;
}

function log(message: string): void {
  console.log(`${new Date(performance.now()).toISOString().slice(11, 19)} ${message}`);
}
