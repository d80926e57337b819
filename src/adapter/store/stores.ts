import { MikroOrmLimitKeyStore } from './limit-key-store.ts';
import { MikroOrmIdempotencyStore } from './idempotency-store.ts';
import { MikroOrmJobStore } from './job-store.ts';
import { MikroOrmQueueStore } from './queue-store.ts';
import { MikroOrmRecurringStore } from './recurring-store.ts';
import { MikroOrmInboxQueries } from './inbox-queries.ts';
import { MikroOrmOutboxQueries } from './outbox-queries.ts';
import type { StoreDeps } from './store-deps.ts';

export interface MikroOrmStores {
  readonly jobs: MikroOrmJobStore;
  readonly queues: MikroOrmQueueStore;
  readonly limits: MikroOrmLimitKeyStore;
  readonly recurring: MikroOrmRecurringStore;
  readonly idempotency: MikroOrmIdempotencyStore;
  readonly inbox: MikroOrmInboxQueries;
  readonly outbox: MikroOrmOutboxQueries;
}

/** Creates all stores on one session. */
export function mikroOrmStores(deps: StoreDeps): MikroOrmStores {
  return Object.freeze({
    jobs: new MikroOrmJobStore(deps),
    queues: new MikroOrmQueueStore(deps),
    limits: new MikroOrmLimitKeyStore(deps),
    recurring: new MikroOrmRecurringStore(deps),
    idempotency: new MikroOrmIdempotencyStore(deps),
    inbox: new MikroOrmInboxQueries(deps),
    outbox: new MikroOrmOutboxQueries(deps),
  });
}
