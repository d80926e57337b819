/*
 * The relay by itself, and relay and consumer through real brokers.
 *
 *   npm run bench:relay -- [--only relay|busy-keys|brokers|heap] [--scale 1] [--repeats 3] [--against <commit>]
 *
 * `--against` interleaves the rates with those of an earlier commit. `heap` takes a million messages through NATS, and
 * runs only when it is named.
 */
import os from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { importBuild } from './builds.mjs';
import { startServer } from './database/server.mjs';
import { median } from './measure/numbers.mjs';
import { countStatements, sent } from './measure/statements.mjs';
import { startBrokers } from './messaging/brokers.mjs';
import { consumerRate, relayRate, withOutbox } from './messaging/outbox.mjs';
import { format, table } from './report/table.mjs';

const { values: options } = parseArgs({
  options: {
    only: { type: 'string' },
    scale: { type: 'string', default: '1' },
    repeats: { type: 'string', default: '3' },
    against: { type: 'string' },
  },
});
const scaled = count => Math.ceil(count * Number(options.scale));
const entries = ['index', 'rabbitmq', 'nats'];
const current = await importBuild(entries);
const earlier = options.against === undefined ? null : await importBuild(entries, options.against);

countStatements();
const server = await startServer();
try {
  if ((options.only ?? 'relay') === 'relay') await measureRelay();
  if ((options.only ?? 'busy-keys') === 'busy-keys') await measureBusyKeys();
  if ((options.only ?? 'brokers') === 'brokers') await withBrokers(measureBrokers);
  if (options.only === 'heap') await withBrokers(measureHeap);
  console.log(`Node ${process.version}, load average (1 min) at the end: ${os.loadavg()[0].toFixed(1)}`);
} finally {
  await server.stop();
}

async function measureRelay() {
  const drain = (crowds, count) => withOutbox(server, current, crowds, jobs => relayRate(jobs, count));
  const few = await drain([{ count: scaled(10_000) }], scaled(10_000));
  const blocked = { count: scaled(500_000), key: `'held'`, isHeld: true };
  const many = await drain([{ count: scaled(500_000) }, blocked], scaled(60_000));
  const keyed = { count: scaled(100_000), key: `'k' || (n % ${scaled(20_000)})` };
  const rows = [
    ['drain without keys, messages/s', await drain([{ count: scaled(100_000) }], scaled(100_000)), 5000],
    ['drain of 20,000 keys, messages/s', await drain([keyed], keyed.count), 5000],
    ['rate of 1,000,000 waiting, half of them behind one key, to that of 10,000, %', (many / few) * 100, 80],
    ['one key, messages/s', await drain([{ count: scaled(1000), key: `'k'` }], scaled(1000)), 150],
    ['from commit to transport, median, ms', await withOutbox(server, current, [], latency), -10],
    ['idle, statements/s', await withOutbox(server, current, [], idleStatements), -0.5],
  ];

  print(
    ['', 'measured', 'must', ''],
    rows.map(([what, value, must]) => [
      what,
      format(value),
      `${must < 0 ? '≤' : '≥'} ${Math.abs(must).toLocaleString('en')}`,
      (must < 0 ? value <= -must : value >= must) ? 'reached' : 'missed',
    ]),
  );
}

/** Keys with a backlog, alone and spread over the sort order of 20,000 keys that wait for a retry. */
async function measureBusyKeys() {
  const waiting = { count: scaled(20_000), key: `'k' || lpad((n % 100)::text, 2, '0') || '-' || n`, isWaiting: true };
  const rows = [];
  for (const keys of [1, 10]) {
    const busy = { count: keys * scaled(2000), key: `'k' || (n % ${keys}) || '5-busy'` };
    const variants = Object.entries({ alone: [busy], beside: [busy, waiting] });
    const runs = [];
    for (let repeat = 0; repeat < Number(options.repeats); repeat++) {
      const run = {};
      for (const [name, crowds] of repeat % 2 === 0 ? variants : variants.toReversed()) {
        run[name] = await withOutbox(server, current, crowds, jobs => relayRate(jobs, busy.count));
      }
      console.error(`busy keys: ${keys}, alone ${format(run.alone)}/s, beside waiting keys ${format(run.beside)}/s`);
      runs.push(run);
    }

    const percent = median(runs.map(run => run.beside / run.alone)) * 100;
    const rates = variants.map(([name]) => format(median(runs.map(run => run[name]))));
    rows.push([String(keys), ...rates, format(percent), '≥ 50', percent >= 50 ? 'reached' : 'missed']);
  }
  print(['busy keys', 'alone, messages/s', 'beside 20,000 waiting keys', '%', 'must', ''], rows);
}

async function measureBrokers(brokers) {
  const rows = [];
  for (const broker of brokers) {
    for (const [keys, key] of [
      ['no keys', 'null'],
      ['1,000 keys', `'k' || (n % 1000)`],
    ]) {
      const runs = await interleaved(`${broker.title}, ${keys}`, library => throughBroker(library, broker, key));
      for (const part of ['relay', 'consumer', 'end to end']) {
        const ratios = runs.filter(run => run.earlier).map(run => run.current[part] / run.earlier[part]);
        rows.push([
          `${broker.title}, ${keys}: ${part}`,
          format(median(runs.map(run => run.current[part]))),
          ...(earlier ? [median(ratios).toFixed(2), ratios.map(ratio => ratio.toFixed(2)).join(' ')] : []),
        ]);
      }
    }
  }
  print(['', 'messages/s', ...(earlier ? [`÷ ${options.against}`, 'each repeat'] : [])], rows);
}

/** The builds take turns in going first, so that neither always has the warmer process. */
async function interleaved(title, measure) {
  const builds = Object.entries({ current, earlier }).filter(([, library]) => library !== null);
  const runs = [];
  for (let repeat = 0; repeat < Number(options.repeats); repeat++) {
    const run = {};
    for (const [name, library] of repeat % 2 === 0 ? builds : builds.toReversed()) {
      run[name] = await measure(library);
      const rates = Object.entries(run[name]).map(([part, rate]) => `${part} ${format(rate)}/s`);
      console.error(`${title}, ${name} build: ${rates.join(', ')}`);
    }
    runs.push(run);
  }
  return runs;
}

/** Half of the messages measure the relay and then the consumer alone; the other half measure both at once. */
async function throughBroker(library, broker, key) {
  const count = scaled(4000);
  const measure = work =>
    withOutbox(server, library, [{ count, key }], async jobs => {
      const opened = await broker.open(library);
      return work(jobs, opened).finally(() => opened.transport.close());
    });

  const apart = await measure(async (jobs, opened) => ({
    relay: await relayRate(jobs, count, opened.transport),
    consumer: await consumerRate(jobs, count, opened),
  }));
  const [together] = await measure((jobs, opened) =>
    Promise.all([consumerRate(jobs, count, opened), relayRate(jobs, count, opened.transport)]),
  );
  return { ...apart, 'end to end': together };
}

async function measureHeap(brokers) {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc');
  const count = scaled(1_000_000);
  const rows = [];
  const sample = handled => {
    if (handled % Math.ceil(count / 10) !== 0) return;
    collectGarbage();
    rows.push([handled.toLocaleString('en'), format(process.memoryUsage().heapUsed / 2 ** 20)]);
    console.error(`${rows.at(-1).join(' messages handled, heap ')} MiB`);
  };

  await withOutbox(server, current, [{ count, key: `case when n % 2 = 0 then 'k' || n end` }], async jobs => {
    const opened = await brokers.at(-1).open(current);
    await Promise.all([consumerRate(jobs, count, opened, sample), relayRate(jobs, count, opened.transport)]);
    await opened.transport.close();
  });
  print(['messages handled', 'heap after a collection, MiB'], rows);
}

async function latency(jobs) {
  const times = [];
  let arrived;
  const relay = jobs.relay({ transport: { publish: async () => arrived(performance.now()) } });
  await relay.start();

  for (let n = 0; n < scaled(300); n++) {
    const arrival = new Promise(resolve => (arrived = resolve));
    await jobs.unitOfWork.execute(async ({ outbox }) => {
      outbox.add({ id: `m-${n}`, name: 'bench', version: '1', content: 'x'.repeat(300) });
    });
    const committed = performance.now();
    times.push(Math.max(0, (await arrival) - committed));
    await sleep(5);
  }
  await relay.stop();

  return median(times);
}

async function idleStatements(jobs) {
  const relay = jobs.relay({ transport: { publish: async () => {} } });
  await relay.start();
  await sleep(2000);
  const before = sent.count;
  await sleep(30_000);
  const perSecond = (sent.count - before) / 30;
  await relay.stop();

  return perSecond;
}

async function withBrokers(measure) {
  const { brokers, stop } = await startBrokers();
  await measure(brokers).finally(stop);
}

function print(header, rows) {
  console.log(`${table(header, rows, 1)}\n`);
}
