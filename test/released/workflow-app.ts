import type * as Library from '../../src/index.ts';

/** The options that 1.3.0 lacks. */
export interface Options {
  readonly repeatedSignals?: boolean;
  readonly onCancel?: boolean;
}

export type App = ReturnType<typeof appOf>;

/** One application for either release. Arguments and results are JSON, so that another process can call it. */
export function appOf({ defineJob, defineWorkflow }: typeof Library, jobs: Library.Jobs, options: Options = {}) {
  const calls: string[] = [];
  const refund = defineJob<unknown>()({ name: 'refund' });
  const order = defineWorkflow<{ waits: string[] }, unknown[]>()({
    name: 'order',
    result: true,
    steps: ['charge'],
    signals: { item: true },
    ...(options.repeatedSignals && { repeatedSignals: ['item'] }),
    ...(options.onCancel && { onCancel: refund }),
  });

  const handlers = [
    jobs.handler(order, async job => {
      await job.step('charge', () => void calls.push(`charge ${job.id}`));
      const items = [];
      for (const name of job.payload.waits) {
        const item = await job.waitForSignal(options.repeatedSignals ? 'item' : (name as 'item'), { timeout: '1d' });
        items.push(item?.value);
      }
      return items;
    }),
    jobs.handler(refund, ({ failure }) => void calls.push(`refund ${failure!.id} ${failure!.reason}`)),
  ];

  return {
    /** @param waits the names that the handler waits for without `repeatedSignals` */
    submit: async (id: string, waits: string[]) => void (await jobs.submit(order.create({ waits }, { id }))),
    send: (id: string, name: string, value: string) => jobs.signal(order, id, name as 'item', value),
    cancel: (id: string) => jobs.cancel(id),
    result: async (id: string) => (await jobs.get(order, id))!.result,
    /** Runs the due jobs, and returns the steps and cancel jobs that it has called. */
    run: async () => {
      await jobs.executor({ handlers }).runUntilIdle();
      return calls.splice(0);
    },
    /** Starts an executor that is active, but serves another queue. */
    startIdle: async () => {
      const executor = jobs.executor({ handlers, queues: ['other'] });
      await executor.start();
      return executor;
    },
  };
}
