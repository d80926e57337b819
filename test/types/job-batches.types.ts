import type { EntityManager } from '@mikro-orm/postgresql';
import { z } from 'zod';
import { defineJob, transactionalBatch, type BatchedJob, type JobHandler, type Jobs } from '../../src/index.ts';

declare const jobs: Jobs<EntityManager>;
const book = defineJob<{ tenant: string }>()({ name: 'book' });
const price = defineJob({
  name: 'price',
  schema: z.object({ net: z.number() }),
  result: z.object({ kind: z.literal('gross'), sum: z.number() }),
});

jobs.handler(
  book,
  transactionalBatch({ groupBy: job => job.payload.tenant }, async (em, batch) => {
    await em.execute(batch[0]!.payload.tenant);
    // @ts-expect-error the payload is typed
    void batch[0]!.payload.other;
    // @ts-expect-error the EntityManager is typed
    void em.other;
    // @ts-expect-error the transaction's EntityManager is the first argument
    void batch[0]!.em;
    // @ts-expect-error the batch completes its jobs
    void batch[0]!.transactional;
    // @ts-expect-error it is refused inside a transaction
    void batch[0]!.once;
  }),
);
jobs.handler(
  book,
  transactionalBatch({}, em => em.execute('select 1')),
);
jobs.handler(
  price,
  transactionalBatch({}, async (_, batch) => batch.map(job => ({ kind: 'gross', sum: job.payload.net }))),
);
// @ts-expect-error the results are missing
jobs.handler(price, transactionalBatch({}, async () => {})); // prettier-ignore
// @ts-expect-error the results have another type
jobs.handler(price, transactionalBatch({}, async (_, batch) => batch.map(job => job.id))); // prettier-ignore
// @ts-expect-error one result instead of an array
jobs.handler(price, transactionalBatch({}, async () => ({ kind: 'gross', sum: 1 }))); // prettier-ignore

export const declared: JobHandler<typeof book, EntityManager> = transactionalBatch({}, async (em, batch) => {
  await em.execute(batch[0]!.payload.tenant);
});

const together = transactionalBatch(
  {},
  async (_em: EntityManager, _batch: ReadonlyArray<BatchedJob<{ tenant: string }>>) => {},
);
jobs.handler(book, together);
jobs.handler(book, async job => void (await together(job)));
// @ts-expect-error another payload
jobs.handler(price, together);
