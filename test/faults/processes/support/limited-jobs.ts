import { defineJob, type LimitOptions } from '../../../../src/index.ts';

export interface Payload {
  readonly key: string;
  readonly ms: number;
  /** Whether the first attempt throws. */
  readonly failsOnce: boolean;
}

export const tenantConcurrency = 2;
export const apiLimit = { concurrency: 3, rate: { max: 5, perMs: 400 } };

const key = (payload: Payload) => payload.key;
const again = { onInterrupt: 'requeue', maxAttempts: 100, retry: { base: 20, cap: 50 } } as const;
const perTenant = { key, concurrency: tenantConcurrency };
const perAccount = {
  key,
  concurrency: apiLimit.concurrency,
  rate: { max: apiLimit.rate.max, per: apiLimit.rate.perMs },
};

/** The two definitions of each pair share their keys. */
export const tenantJobs = [define('tenant.sync', 'default', perTenant), define('tenant.export', 'capped', perTenant)];
export const apiJobs = [define('api.read', 'default', perAccount), define('api.write', 'default', perAccount)];
export const posting = define('ledger.post', 'default', { key, ordered: true });
/** Has no limit, and competes for the cap of its queue. */
export const report = define('report', 'capped');

function define(name: string, queue: string, limit?: LimitOptions<Payload>) {
  return { queue, definition: defineJob<Payload>()({ name, queue, ...again, ...(limit && { limit }) }) };
}
