import { MikroOrmInboxQueries } from './outbox/mikro-orm-inbox-queries.ts';
import { MikroOrmOutboxQueries } from './outbox/mikro-orm-outbox-queries.ts';
import { MikroOrmIdempotencyStore } from './mikro-orm-idempotency-store.ts';
import { MikroOrmJobStore } from './mikro-orm-job-store.ts';
import { MikroOrmQueueStore } from './mikro-orm-queue-store.ts';
import { MikroOrmRecurringStore } from './mikro-orm-recurring-store.ts';
import type { StoreDeps } from './store-deps.ts';
import { MikroOrmLimitKeyStore } from './limit-keys/mikro-orm-limit-key-store.ts';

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
