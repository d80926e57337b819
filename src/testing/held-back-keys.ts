import { KeyReader, keyReason, type KeyReason } from '../control/limits/key-reader.ts';
import { microsOf, type Clock } from '../core/basics/clock.ts';
import type { DefinedLimit, LimitedDefinition } from '../core/contracts/limits.ts';
import type { JobQueries, ListPosition } from '../core/contracts/job-queries.ts';
import type { TestStores } from '../core/contracts/test-bench.ts';
import type { JobSnapshot } from '../core/job/snapshot.ts';

const pageSize = 1000;

/** For each key with due jobs of these definitions, why the oldest of them can't start. */
export async function heldBackKeys(
  stores: TestStores,
  definitions: readonly LimitedDefinition[],
  clock: Clock,
): Promise<KeyReason[]> {
  const limited = definitions.filter((definition): definition is DefinedLimit => definition.limit !== undefined);
  if (limited.length === 0) {
    return [];
  }

  const reader = new KeyReader(stores.limits, limited, clock);
  const due = (await queuedJobs(stores.store(), limited)).filter(job => {
    return job.limitKey !== undefined && reader.limitOf(job) !== undefined && microsOf(job.nextRunAt) <= clock.now();
  });
  const oldest = [...new Map(due.map(job => [job.limitKey!, job]))].sort(([a], [b]) => (a < b ? -1 : 1));
  const readings = await reader.read(oldest.map(([key, definition]) => ({ key, definition })));

  return oldest.flatMap(([, job], index) => keyReason(job, readings[index]!) ?? []);
}

/** Newest first. */
async function queuedJobs(
  store: Pick<JobQueries, 'list'>,
  definitions: readonly DefinedLimit[],
): Promise<JobSnapshot[]> {
  const filter = { states: ['queued'], names: definitions.map(({ name }) => name) } as const;
  const jobs: JobSnapshot[] = [];

  for (let after: ListPosition | null = null; ;) {
    const page = await store.list(filter, { after, limit: pageSize });
    jobs.push(...page.map(({ job }) => job));
    if (page.length < pageSize) {
      return jobs;
    }
    after = page.at(-1)!.position;
  }
}
