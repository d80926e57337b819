import type { Micros } from '../../../core/basics/time.ts';
import type { PrunePolicy } from '../../../core/contracts/prune-policy.ts';
import { definedLimits } from '../../../core/stores/executor-metadata.ts';
import { mayNeedSparing, sparedJobs } from '../../../core/stores/limit-keys.ts';
import { limitMetadata, longestOverriddenPeriod, pageOfKeys } from '../../sql/limit-keys.ts';
import { list, sql, type Statement } from '../../sql/statement.ts';
import type { StoreDeps } from '../store-deps.ts';

/** An `and` condition on the job `j` that leaves out what limits still need. Empty if no executor declares a limit. */
export async function unlessSpared(
  { session: { read, tables }, dialect }: Pick<StoreDeps, 'session' | 'dialect'>,
  policy: PrunePolicy,
  now: Micros,
): Promise<Statement> {
  const rows = mayNeedSparing(policy, now) ? await read(limitMetadata(tables, false)) : [];
  if (rows.length === 0) {
    return sql``;
  }

  const [overridden] = await read(longestOverriddenPeriod(tables, dialect.keys.predicates));
  const defined = rows.flatMap(row => definedLimits([row.metadata]));
  const { finishedFrom, orderedNames } = sparedJobs(defined, Number(overridden!.period_ms), now);
  const isCounted = finishedFrom === null ? sql`1 = 0` : sql`j.finished_at >= ${finishedFrom}`;
  const isHolder =
    orderedNames.length === 0 ? sql`1 = 0` : sql`j.state = 'interrupted' and j.name in (${list(orderedNames)})`;

  return sql`and (j.limit_key <> '' and (${isCounted} or ${isHolder})) is not true`;
}

/** Implements `PrunesLimitKeys`. */
export async function pruneLimitKeys(
  { session: { read, write, tables }, dialect }: Pick<StoreDeps, 'session' | 'dialect'>,
  after: string,
  limit: number,
): Promise<string | null> {
  const keys = (await read(pageOfKeys(tables, after, tables.syntax.limit(limit)))).map(row => row.limit_key as string);
  if (keys.length > 0) {
    await write(dialect.keys.deleteUnusedKeys(tables, after, keys.at(-1)!));
  }

  return keys.length < limit ? null : keys.at(-1)!;
}
