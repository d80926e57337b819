import type { Logger } from '../core/basics/logger.ts';
import type { BatchingOptions } from '../core/job/batching.ts';
import type { DiscoveredMethod } from './discover-methods.ts';

/**
 * Returns a method's `batch` option, if it has one. A request-scoped provider may take its tenant from `REQUEST`, which
 * is only the first member, so its members run alone unless `groupBy` tells tenants apart.
 *
 * @param subject the log fields that name the consumer or the job definition
 */
export function tenantSafeBatching(
  { name, metadata: { batch }, isRequestScoped }: DiscoveredMethod,
  subject: object,
  logger: Logger,
): BatchingOptions<object> | undefined {
  if (batch === undefined || !isRequestScoped || batch.groupBy !== undefined || batch.size === 1) {
    return batch;
  }

  logger.warn(
    { event: 'batch_limited', ...subject, option: 'groupBy' },
    `${name} gets batches of one, because its provider is request-scoped and could take a tenant from \`REQUEST\`; ` +
      "return the tenant from `batch.groupBy`, or pass `groupBy: () => ''` if there is only one",
  );
  return { ...batch, size: 1 };
}
