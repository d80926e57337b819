import type { EntityManager } from '@mikro-orm/core';
import type * as Library from '../../src/index.ts';
import { append, Trail } from '../support/trail.entity.ts';

/** The places at which 1.6 leaves a job. At the first three, its attempt fails; at the others, it waits. */
export const stops = ['step', 'transaction', 'page', 'sleep', 'signal', 'sent-signal', 'batch'] as const;

/** The first two are the values of `entities` in `defineJob({ steps })`, which only 1.6 has. */
export type Mode = 'shared' | 'legacy' | 'workflow';

export interface Order {
  readonly stop: (typeof stops)[number];
  /** The handler loads its trail before the first step, and the steps change that entity. A workflow refuses this. */
  readonly loadsOutsideSteps?: boolean;
}

export type App = ReturnType<typeof appOf>;

/** One handler for all modes, whose steps append to the trail with the job's id. Arguments and results are JSON. */
export function appOf({ defineJob, defineWorkflow }: typeof Library, jobs: Library.Jobs) {
  const label = defineJob<null, string>()({ name: 'label', result: true });

  function orderOf(mode: Mode) {
    const define = mode === 'workflow' ? defineWorkflow : (defineJob as unknown as typeof defineWorkflow);

    return define<Order, unknown[]>()({
      name: 'order',
      result: true,
      steps: ['charge', 'mail', 'book', 'lines', 'stage', 'rest', 'labels', 'close'],
      signals: { decision: true },
      retry: { base: '1h', jitter: 0 },
      ...(mode === 'legacy' && ({ entities: 'legacy' } as object)),
    });
  }

  const orderHandlerOf = (mode: Mode) =>
    jobs.handler(orderOf(mode), async job => {
      const { stop, loadsOutsideSteps } = job.payload;
      const failAt = (place: Order['stop']) => {
        if (place === stop && job.attempt === 1) throw new Error(`A planned failure in a ${place}.`);
      };
      const held = loadsOutsideSteps ? await job.em.findOneOrFail(Trail, job.id) : null;
      const write = async (em: EntityManager, entry: string) => {
        if (held === null) await append(em, job.id, entry);
        else held.entries += ` ${entry}`;
      };

      const charge = await job.step('charge', async () => {
        await write(job.em, 'charge');
        // With `'legacy'`, a plain step doesn't flush.
        await job.em.flush();
        return { id: 'ch-1' };
      });
      await job.step('mail', () => failAt('step'));
      await job.transactionalStep('book', async em => {
        await write(em, 'book');
        await em.flush();
        failAt('transaction');
      });
      await job.iterate('lines', 1, async (em, line) => {
        await append(em, job.id, `line-${line}`);
        await em.flush();
        if (line === 2) failAt('page');
        return line < 3 ? line + 1 : null;
      });
      const labelIds = await job.transactionalStep('stage', em =>
        job.stageBatch(em, 'labels', [
          label.create(null, { id: `${job.id}/1` }),
          label.create(null, {
            id: `${job.id}/2`,
            notBefore: stop === 'batch' ? new Date(Date.now() + 3_600_000) : null,
          }),
        ]),
      );
      if (stop === 'sleep') await job.sleep('rest', '1h');
      const decision = stop.endsWith('signal') ? await job.waitForSignal('decision', { timeout: '1d' }) : null;
      const { succeeded } = await job.waitForBatch('labels', { timeout: '1d' });
      await job.transactionalStep('close', em => write(em, 'close'));

      return [charge.id, decision?.value ?? null, succeeded, await job.resultOf(label, labelIds)];
    });
  const labelHandler = jobs.handler(label, job =>
    job.transactional(async em => {
      await append(em, job.id, 'label');
      return job.id.slice(-1);
    }),
  );

  return {
    submit: async (mode: Mode, id: string, order: Order) =>
      void (await jobs.submit(orderOf(mode).create(order, { id }))),
    decide: (mode: Mode, id: string) => jobs.signal(orderOf(mode), id, 'decision', 'approved'),
    run: async (mode: Mode) => {
      await jobs.executor({ handlers: [orderHandlerOf(mode), labelHandler], concurrency: 1 }).runUntilIdle();
    },
    get: (id: string) => jobs.get(orderOf('workflow'), id),
  };
}
