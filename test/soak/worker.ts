import { randomUUID } from 'node:crypto';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Jobs, type LogFields } from '../../src/index.ts';
import { brokerAt } from '../brokers/programs/broker-at.ts';
import { closeOrm, openOrm, type Driver, type TestOrm } from '../support/orm.ts';
import { LiveJobs } from './live-jobs.ts';
import {
  accountIds,
  charge,
  destination,
  entities,
  flaky,
  isPacked,
  jobIdsOf,
  labelOf,
  messageLabelOf,
  notice,
  pack,
  parcel,
  post,
  receipt,
  refund,
  ship,
  sync,
  tick,
} from './shop.ts';

class Withdrawn extends Error {}

// Places orders until SIGUSR2; runs their jobs, and relays and consumes their messages, until SIGTERM. Every line that it writes is JSON.
const [driver, dbName, folder, ordersPerSecond, brokerUrl] = process.argv.slice(2) as [
  Driver,
  string,
  string,
  string,
  string?,
];
const broker = brokerUrl === undefined ? null : brokerAt(brokerUrl);
const live = new LiveJobs(path.join(folder, 'live'));
setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;
const closing = new AbortController();
const placing = new AbortController();
process.once('SIGUSR2', () => placing.abort());
process.once('SIGTERM', () => closing.abort());
process.on('unhandledRejection', error => say({ event: 'unhandled_rejection', error: String(error) }));

const orm = await openOrm(driver, entities, { dbName, pool: { min: 0, max: 12 } });
if (driver === 'sqlite') await orm.em.execute('pragma busy_timeout = 2000');
const jobs = new Jobs({
  orm,
  connectionTimeout: '5s',
  unitOfWork: { lease: '8s' },
  logger: { info: () => {}, warn: tell, error: tell },
});

const executor = jobs.executor({
  handlers: [
    jobs.handler(charge, job =>
      alone(job.id, async () => {
        await delay(Math.random() * 60);
        await job.transactional(em => book(em as never, job.id));
      }),
    ),
    jobs.handler(receipt, job =>
      alone(job.id, async () => {
        job.progress(50);
        await delay(Math.random() * 20);
      }),
    ),
    jobs.handler(flaky, job =>
      alone(job.id, async () => {
        if (job.attempt === 1) throw new Error('the first time');
        await job.transactional(em => book(em as never, job.id));
      }),
    ),
    jobs.handler(refund, job => job.transactional(em => book(em as never, labelOf(job)))),
    jobs.handler(notice, job => book(job.em as never, labelOf(job))),
    jobs.handler(ship, job => job.transactional(em => book(em as never, job.id))),
    jobs.handler(sync, async job => {
      await delay(Math.random() * 200);
      await job.transactional(em => book(em as never, job.id));
    }),
    jobs.handler(post, async job => {
      if (Math.random() < 0.1) throw new Error('a transient failure');
      await job.transactional(em => book(em as never, job.id));
    }),
    jobs.handler(pack, async job => {
      await job.iterate('pages', 1, async (em, page) => {
        await job.stageBatch(em, 'parcels', [parcel.create({ pack: job.id, page }, { id: `${job.id}:${page}` })]);
        return page < 2 ? page + 1 : null;
      });
      await job.waitForSignal('sealed', { timeout: '1d' });
      const { succeeded } = await job.waitForBatch('parcels', { timeout: '1d' });
      if (succeeded === 2) await job.transactionalStep('book', em => book(em as never, job.id));
    }),
    jobs.handler(parcel, job =>
      job.transactional(async em => {
        await book(em as never, job.id);
        if (job.payload.page === 1) await jobs.in(em).signal(pack, job.payload.pack, 'sealed', true);
      }),
    ),
    jobs.handler(tick, job => job.transactional(em => book(em as never, job.id))),
  ],
  concurrency: 6,
  pollInterval: '1s',
  lease: '8s',
  renewEvery: '2s',
  clockSkew: '500ms',
  maintenanceInterval: '2s',
});

await untilItWorks(() => executor.start());
await untilItWorks(() => jobs.recurring.upsert('tick', { cron: '* * * * * *', job: tick.create({}), missed: 'none' }));
const relay = broker && jobs.relay({ transport: broker.transport, timeout: '3s', pollInterval: '1s' });
await untilItWorks(async () => relay?.start());
const consumer = await untilItWorks(async () =>
  broker?.consume(jobs, async (unit, { content: order }) => {
    await book(unit.em as never, messageLabelOf(order));
    await unit.stage(ship.create({ order }, { id: jobIdsOf(order).ship }));
    if (Math.random() < 0.05) throw new Error('a transient failure');
  }),
);
say({ event: 'ready' });
const measuring = setInterval(sayHeap, 15_000);
while (!placing.signal.aborted) {
  await submitOne().catch((error: unknown) => say({ event: 'submit_failed', error: String(error) }));
  await placeOrder().catch((error: unknown) => say({ event: 'order_failed', error: String(error) }));
  await addEntries().catch((error: unknown) => say({ event: 'entries_failed', error: String(error) }));
  await delay(1000 / Number(ordersPerSecond));
}
await jobs.recurring.remove('tick').catch(() => false);
while (!closing.signal.aborted) await delay(50);
await Promise.all([consumer?.stop(), relay?.stop(), executor.stop()]);
await closeOrm(orm);
clearInterval(measuring);

async function submitOne(): Promise<void> {
  const definition = Math.random() < 0.5 ? refund : notice;
  const keep = (['everything', 'job', 'nothing'] as const)[Math.floor(Math.random() * 3)]!;

  const { job } = await jobs.submit(definition.create({}, { keep }));
  await orm.em.fork().execute(`insert into promised (id) values ('${labelOf(job)}')`);
}

async function placeOrder(): Promise<void> {
  const order = randomUUID();
  const ids = jobIdsOf(order);
  const first = charge.create({ order }, { id: ids.charge });

  await orm.em
    .fork()
    .transactional(async em => {
      await em.execute(`insert into placed_order (id) values ('${order}')`);
      await jobs.stage(em, [
        first,
        receipt.create({ order }, { id: ids.receipt, after: [first] }),
        flaky.create({ order }, { id: ids.flaky }),
        ...(isPacked(order) ? [pack.create({}, { id: ids.pack })] : []),
      ]);
      if (broker) {
        const message = { id: order, name: 'order.placed', version: '1', content: order };
        await jobs.outbox.add(em, message, { destination, key: Math.random() < 0.5 ? order.slice(0, 2) : null });
      }
      if (Math.random() < 0.1) throw new Withdrawn();
    })
    .catch((error: unknown) => {
      if (!(error instanceof Withdrawn)) throw error;
    });
  if (Math.random() < 0.1) await jobs.scope('').cancel(ids.charge);
}

/** Now and then, stages more jobs of one key than its limits let start at once. */
async function addEntries(): Promise<void> {
  if (Math.random() > 0.05) return;
  const key = accountIds[Math.floor(Math.random() * accountIds.length)]!;
  const count = 6;

  await orm.em.fork().transactional(async em => {
    await em.execute(`update account set entries = entries + ${count} where id = '${key}'`);
    const [account] = await em.execute<Array<{ entries: number }>>(`select entries from account where id = '${key}'`);
    const ids = Array.from({ length: count }, (_, index) => `${key}/${account!.entries - count + index}`);

    await jobs.stage(
      em,
      ids.map(id =>
        key.startsWith('tenant:') ? sync.create({ tenant: key }, { id }) : post.create({ account: key }, { id }),
      ),
    );
  });
}

async function book(em: TestOrm['em'], jobId: string): Promise<void> {
  await em.execute(`insert into booking (job_id) values ('${jobId}')`);
}

/** Reports a violation if another live process is running the same job. */
async function alone(jobId: string, work: () => Promise<void>): Promise<void> {
  if (!live.begin(jobId)) say({ event: 'two_owners', jobId });
  try {
    await work();
  } finally {
    live.end(jobId);
  }
}

async function untilItWorks<T>(work: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await work();
    } catch (error) {
      say({ event: 'not_yet', error: String(error) });
      await delay(200);
    }
  }
}

/** The heap in use after garbage collection. */
function sayHeap(): void {
  collectGarbage();
  say({ event: 'heap', heapMiB: Math.round(process.memoryUsage().heapUsed / 2 ** 18) / 4 });
}

function tell({ event, error }: LogFields): void {
  say({ event, error: error instanceof Error ? String(error).slice(0, 300) : undefined });
}

function say(line: { readonly event: string; readonly [field: string]: unknown }): void {
  process.stdout.write(`${JSON.stringify(line)}\n`);
}
