// Processes place orders, run their jobs, and relay and consume their messages. They are killed at random; the result is audited.
//   npm run soak -- [--minutes 10] [--processes 4] [--freeze] [--restart-database] [--seed 1]
//                   [--database postgresql|mysql|mariadb|sqlite] [--broker nats|rabbitmq|none] [--restart-broker]
// `--freeze` also stops processes for longer than their lease; `--restart-database` restarts the server every ten seconds, in
// turn in an orderly way and by a kill; `--restart-broker` kills the broker every 25 seconds.
// The first process is left alone: its heap should stay flat.
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createOrm, dbNameOf, dropOrm, type Driver, type TestOrm } from '../support/orm.ts';
import { createJournal } from '../support/start-journal.ts';
import { audit, unfinished } from './audit.ts';
import { Fleet } from './fleet.ts';
import { RestartableBroker } from './restartable-broker.ts';
import { RestartableDatabase } from './restartable-database.ts';
import { accountIds, entities } from './shop.ts';

const { values: options } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    processes: { type: 'string', default: '4' },
    rate: { type: 'string', default: '10' },
    database: { type: 'string', default: 'postgresql' },
    // Short for `--database sqlite`.
    sqlite: { type: 'boolean', default: false },
    freeze: { type: 'boolean', default: false },
    'restart-database': { type: 'boolean', default: false },
    broker: { type: 'string', default: 'nats' },
    'restart-broker': { type: 'boolean', default: false },
    seed: { type: 'string', default: String(Date.now() % 2 ** 32) },
  },
});
const databases = ['postgresql', 'mysql', 'mariadb', 'sqlite'];
const driver = (options.sqlite ? 'sqlite' : options.database) as Driver;
if (!databases.includes(driver)) throw new Error(`Unknown database ${driver}. Use ${databases.join(', ')}.`);
const patienceMs = 180_000;

const broker = options.broker === 'none' ? null : await RestartableBroker.start(options.broker);
const server = driver === 'sqlite' ? null : await RestartableDatabase.start(driver);
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-soak-'));
const orm = await createOrm(driver, entities, { file: true });
await createJournal(sql => orm.em.fork().execute(sql), driver);
await orm.em.fork().execute(`insert into account (id, entries) values ${accountIds.map(id => `('${id}', 0)`).join()}`);
const fleet = new Fleet({
  args: [driver, dbNameOf(orm), folder, options.rate, ...(broker ? [broker.url] : [])],
  size: Number(options.processes),
  seed: Number(options.seed),
  freezes: options.freeze,
});

try {
  console.log(`seed ${options.seed}`);
  await fleet.open();
  const over = AbortSignal.timeout(Number(options.minutes) * 60_000);
  await Promise.all([
    fleet.disturbUntil(over),
    server && options['restart-database'] ? server.restartUntil(over) : null,
    broker && options['restart-broker'] ? broker.restartUntil(over) : null,
  ]);
  await fleet.placeNoMore();
  await untilAllEnded(orm);
  await fleet.close();
  const { problems, ...found } = await audit(orm, broker !== null);
  console.log({
    ...fleet.counts,
    databaseRestarts: server?.restarts,
    brokerRestarts: broker?.restarts,
    ...found,
    events: fleet.events,
    heapMiB: fleet.heapMiB,
  });
  [...problems.slice(0, 20), ...fleet.problems].forEach(problem => console.log(`PROBLEM ${problem}`));
  console.log(`${problems.length + fleet.problems.length} problems`);
  process.exitCode = problems.length + fleet.problems.length === 0 ? 0 : 1;
} finally {
  await fleet.kill();
  await dropOrm(orm).catch(() => {});
  await server?.stop();
  await broker?.stop();
  fs.rmSync(folder, { recursive: true, force: true });
}

async function untilAllEnded(orm: TestOrm): Promise<void> {
  const end = Date.now() + patienceMs;
  for (;;) {
    const left = await unfinished(orm, broker !== null).catch(() => -1);
    if (left === 0) return;
    if (Date.now() > end) {
      console.log(`PROBLEM ${left} jobs and messages have not finished`);
      return;
    }
    await delay(500);
  }
}
