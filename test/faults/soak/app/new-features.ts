import { setTimeout as delay } from 'node:timers/promises';
import { defineJob, defineWorkflow, PermanentError } from '../../../../src/index.ts';
import { book, count, record, type Effect, type Em } from './ledger.ts';
import {
  accountIds,
  chance,
  cronSeconds,
  occurrenceOf,
  oneOf,
  randomAmount,
  requeue,
  tenantLimit,
  type Features,
  type Shop,
} from './shop.ts';

const quote = defineJob<object, number>()({ name: 'quote', result: true, ...requeue });
const invoice = defineJob<{ quote: string }>()({ name: 'invoice', ...requeue });
const report = defineJob<{ key: string }>()({ name: 'report', ...requeue });
const reindex = defineJob<{ key: string }>()({ name: 'reindex', ...requeue });
const render = defineJob<{ key: string }>()({ name: 'render', ...requeue });
const sync = defineJob<{ key: string }>()({
  name: 'sync',
  limit: {
    key: ({ key }) => key,
    concurrency: tenantLimit.concurrency,
    rate: { max: tenantLimit.max, per: tenantLimit.perMs },
  },
  ...requeue,
});
const post = defineJob<{ key: string }>()({
  name: 'post',
  limit: { key: ({ key }) => key, ordered: true },
  ...requeue,
});
const pack = defineWorkflow<object>()({
  name: 'pack',
  steps: ['weigh', 'pages', 'parcels', 'pause', 'book'],
  signals: { sealed: true },
});
const parcel = defineJob<{ pack: string; page: number }, number>()({ name: 'parcel', result: true, ...requeue });
const payoutFailed = defineJob<object>()({ name: 'payout.failed', ...requeue });
const payout = defineJob<object>()({ name: 'payout', onFailure: payoutFailed });
const pulse = defineJob<object>()({ name: 'pulse', ...requeue });

export function newFeatures(shop: Shop): Features {
  const { jobs, fork } = shop;

  return {
    handlers: handlersOf(shop),
    schedule: () =>
      jobs.recurring.upsert('pulse', { every: cronSeconds * 1000, job: pulse.create({}), missed: { upTo: 1000 } }),
    serve: async id => {
      const stage = oneOf([stageQuote, stagePack, stagePayout, stageEntries, stageReport, stageChange, stageChange]);
      await fork().transactional(em => stage(shop, em, id));
    },
    operate: async () => {
      await jobs.deadLetters.purge({ states: ['failed', 'interrupted'], names: [payout.name] }, { limit: 'all' });
    },
  };
}

function handlersOf({ jobs, work }: Shop): Features['handlers'] {
  return [
    // Each attempt has another result, so the invoice shows whether the committed one was stored.
    jobs.handler(quote, job =>
      job.transactional(async em => {
        const cents = randomAmount();
        await book(em, job.name, job.id);
        await record(em, 'expected', [invoice.name, job.id, cents]);
        return cents;
      }),
    ),
    jobs.handler(invoice, async job => {
      const cents = await job.resultOf(quote, job.payload.quote);
      await job.transactional(em => book(em, job.name, job.payload.quote, cents));
    }),
    ...[report, sync, post].map(definition =>
      jobs.handler(definition, async job => {
        if (definition === post && job.attempt === 1 && chance(0.1)) throw new Error('a planned failure');
        await work(definition === sync ? job.id : job.payload.key);
        await job.transactional(em => book(em, job.name, job.id));
      }),
    ),
    // Each run books the number of changes that it saw.
    ...[reindex, render].map(definition =>
      jobs.handler(definition, async job => {
        const { key } = job.payload;
        const changes = await count(job.em, `ledger where type = 'expected' and subject = '${key}'`);
        await work(key);
        await job.transactional(em => book(em, job.name, key, changes));
      }),
    ),
    jobs.handler(pack, async job => {
      const grams = await job.step('weigh', randomAmount);
      await job.iterate('pages', 1, async (em, page) => {
        await book(em, 'page', `${job.id}:${page}`);
        if (page === 1) await record(em, 'expected', ['step', job.id, grams]);
        await job.stageBatch(em, 'parcels', [parcel.create({ pack: job.id, page }, { id: `${job.id}:${page}` })]);
        return page < 2 ? page + 1 : null;
      });
      const seal = await job.waitForSignal('sealed', { timeout: '1d' });
      const { succeeded } = await job.waitForBatch('parcels', { timeout: '1d' });
      await job.sleep('pause', '1s');
      const pages = await job.resultOf(parcel, [`${job.id}:1`, `${job.id}:2`]);

      await job.transactionalStep('book', em =>
        record(
          em,
          'booked',
          ['step', job.id, grams],
          ['signal', job.id, Number(seal?.value ?? -1)],
          [job.name, job.id, pages.join() === '1,2' ? succeeded : -1],
        ),
      );
      await work(job.id);
    }),
    jobs.handler(parcel, async job => {
      await work(job.id);

      return job.transactional(async em => {
        await book(em, job.name, job.id);
        if (job.payload.page === 1) {
          const seal = randomAmount();
          await record(em, 'expected', ['signal', job.payload.pack, seal]);
          await jobs.in(em).signal(pack, job.payload.pack, 'sealed', seal);
        }
        return job.payload.page;
      });
    }),
    // Either the payout or its failure job books it, never both.
    jobs.handler(payout, async job => {
      // Slow enough that some payouts are killed.
      await delay(1000);
      if (chance(0.5)) throw new PermanentError('a planned failure');
      await job.transactional(em => book(em, job.name, job.id));
    }),
    jobs.handler(payoutFailed, job =>
      job.transactional(async em => {
        const { id, state } = job.failure!;
        await book(em, payout.name, id);
        await record(em, 'observed', [state, id]);
      }),
    ),
    jobs.handler(pulse, async job => {
      const occurrence = await occurrenceOf(jobs, job.id);
      await job.transactional(em => book(em, job.name, occurrence));
    }),
  ];
}

async function stageQuote({ jobs }: Shop, em: Em, id: string): Promise<void> {
  const parent = quote.create({}, { id });

  await record(em, 'expected', [quote.name, id]);
  await jobs.stage(em, [parent, invoice.create({ quote: id }, { after: [parent] })]);
}

async function stagePack({ jobs }: Shop, em: Em, id: string): Promise<void> {
  const parts = ['page', parcel.name].flatMap(kind => [1, 2].map((page): Effect => [kind, `${id}:${page}`]));

  await record(em, 'expected', [pack.name, id, 2], ...parts);
  await jobs.stage(em, pack.create({}, { id }));
}

async function stagePayout({ jobs }: Shop, em: Em, id: string): Promise<void> {
  await record(em, 'expected', [payout.name, id]);
  await jobs.stage(em, payout.create({}, { id }));
}

/** Stages more jobs of one key than its limits let start at once. */
async function stageEntries({ jobs }: Shop, em: Em): Promise<void> {
  const key = oneOf(accountIds);
  const definition = key.startsWith('tenant:') ? sync : post;
  const length = tenantLimit.max + 1;

  await em.execute(`update account set entries = entries + ${length} where id = '${key}'`);
  const [account] = await em.execute<Array<{ entries: number }>>(`select entries from account where id = '${key}'`);
  const ids = Array.from({ length }, (_, index) => `${key}/${account!.entries - length + index}`);

  await record(em, 'expected', ...ids.map((id): Effect => [definition.name, id]));
  await jobs.stage(
    em,
    ids.map(id => definition.create({ key }, { id })),
  );
}

async function stageReport({ jobs }: Shop, em: Em): Promise<void> {
  const key = currentKey(report.name);
  const submission = report.create({ key }, { delay: '2s', dedupe: { key } });

  const { created } = await jobs.stage(em, submission);
  await record(em, created ? 'expected' : 'observed', [created ? report.name : 'duplicate', submission.id]);
}

async function stageChange({ jobs }: Shop, em: Em): Promise<void> {
  const definition = oneOf([reindex, render]);
  const key = currentKey(definition.name);
  const dedupe = { key, while: 'waiting', replace: definition === render } as const;

  await record(em, 'expected', [definition.name, key]);
  await jobs.stage(em, definition.create({ key }, { delay: oneOf([0, 2000]), dedupe }));
}

/** A later run of a `dedupe` key would hide a missed change, so each key is used for only a few seconds. */
function currentKey(name: string): string {
  return `${name}:${Math.floor(Date.now() / 10_000)}`;
}
