import type * as Library from '../../src/index.ts';

export type App = ReturnType<typeof appOf>;

/** The scope that the handler names beside an id. The program of the last release names none. */
type Named = { readonly scope?: string };

/** A tenant's workflow that enqueues jobs in every way. Arguments and results are JSON. */
export function appOf({ defineJob, defineWorkflow }: typeof Library, jobs: Library.Jobs) {
  const mail = defineJob<string>()({ name: 'mail' });
  const order = defineWorkflow<null>()({ name: 'order', steps: ['stage', 'members'] });

  return {
    submit: async () => void (await jobs.submit(order.create(null, { scope: 'acme', id: 'order-1' }))),
    /** Runs an attempt that fails or succeeds after all its work, and returns the keys that it sent to the bank. */
    run: async (fails: boolean, named: Named = {}) => {
      const keys: string[] = [];
      const handler = jobs.handler(order, async job => {
        keys.push(job.idempotencyKey ?? `${job.scope}:${job.id}`);
        await job.transactionalStep('stage', async em => {
          await jobs.stage(em, mail.create('of a step'));
          await job.stageBatch(em, 'members', [mail.create('member', { scope: job.scope })]);
        });
        await job.once('mail', { ttl: '1h' }, async () => void (await jobs.submit(mail.create('once'))));
        await jobs.submit(mail.create('with an id', { id: 'mail-1', ...named }));
        await jobs.submit(mail.create('with a key', { dedupe: { key: 'k' }, ...named }));
        if (fails) throw new Error('The bank is down.');
        await job.waitForBatch('members', { timeout: '1h' });
      });
      await jobs.executor({ handlers: [handler] }).runUntilIdle();
      return keys;
    },
    /** Only the last release has this option. */
    submitUnique: async () => (await jobs.submit(mail.create('unique', { uniqueKey: 'k' } as never))).job.id,
  };
}
