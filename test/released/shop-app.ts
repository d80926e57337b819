import type * as Library from '../../src/index.ts';
import type { TestOrm } from '../support/orm.ts';
import { append, Trail } from '../support/trail.entity.ts';
import { until } from '../support/until.ts';

export type App = ReturnType<typeof appOf>;

/** One application for either release. Arguments and results are JSON, so that another process can call it. */
export function appOf({ defineJob, defineWorkflow }: typeof Library, jobs: Library.Jobs, orm: TestOrm) {
  const calls: string[] = [];
  const print = defineJob<{ text: string }, string>()({ name: 'print', result: true });
  const refund = defineJob<unknown>()({ name: 'refund' });
  const order = defineWorkflow<{ items: number }, unknown[]>()({
    name: 'order',
    result: true,
    steps: ['charge', 'book'],
    signals: { item: true },
    repeatedSignals: ['item'],
    onCancel: refund,
  });

  const handlers = [
    jobs.handler(print, ({ payload, attempt }) => {
      calls.push(`print ${payload.text}`);
      if (payload.text === 'jammed' && attempt === 1) throw new Error('The printer is jammed.');
      return `${payload.text} in attempt ${attempt}`;
    }),
    jobs.handler(order, async job => {
      await job.step('charge', () => void calls.push(`charge ${job.id}`));
      const items = [];
      while (items.length < job.payload.items) {
        const item = (await job.waitForSignal('item', { timeout: '1d' }))!.value as string;
        await job.transactionalStep(`book:${items.length}`, em => append(em, job.id, item));
        items.push(item);
      }
      return items;
    }),
    jobs.handler(refund, ({ failure }) => void calls.push(`refund ${failure!.id} ${failure!.reason}`)),
  ];
  const messageOf = (id: string) => ({ id, name: 'order.placed', version: '1', content: JSON.stringify(`${id} ü`) });

  return {
    print: async (text: string, options: Pick<Library.SubmissionOptions, 'after' | 'dedupe'> = {}) => {
      return (await jobs.submit(print.create({ text }, options))).job.id;
    },
    printed: async (id: string) => (await jobs.get(print, id))!.result,
    schedule: async () => {
      await jobs.recurring.upsert('report', { cron: '0 0 1 1 *', job: print.create({ text: 'report' }) });
    },

    order: async (id: string, items: number) => void (await jobs.submit(order.create({ items }, { id }))),
    send: (id: string, item: string) => jobs.signal(order, id, 'item', item),
    cancel: (id: string) => jobs.cancel(id),
    ordered: async (id: string) => (await jobs.get(order, id))!.result,
    trail: async (id: string) => (await orm.em.fork().findOneOrFail(Trail, id)).entries,

    /** Runs the due jobs, and returns the handlers and steps that it has called. */
    run: async () => {
      await jobs.executor({ handlers }).runUntilIdle();
      return calls.splice(0);
    },

    publish: async (id: string) => {
      await jobs.unitOfWork.execute(async ({ outbox }) => void outbox.add(messageOf(id), { key: 'shop' }));
    },
    /** Sends the pending messages, and returns their contents. */
    relay: async () => {
      const sent: Library.Message[] = [];
      const relay = jobs.relay({ transport: { publish: async messages => void sent.push(...messages) } });
      await relay.start();
      await until(async () => (await jobs.outbox.counts()).pending === 0);
      await relay.stop();
      return sent.map(({ content }) => JSON.parse(content) as string);
    },
    /** Appends the message's id to the trail `inbox`, and returns the outcome. */
    consume: async (id: string, fails = false) => {
      const { outcome } = await jobs.unitOfWork.consume(messageOf(id), 'shop', async ({ em }) => {
        await append(em, 'inbox', id);
        if (fails) throw new Error('The warehouse is closed.');
      });
      return outcome;
    },
  };
}
