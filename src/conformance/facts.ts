import type { Fact, FactGroup } from './fact.ts';
import { audit } from './facts/audit.ts';
import { cancelling } from './facts/cancelling.ts';
import { concurrencyLimits } from './facts/concurrency-limits.ts';
import { cascades } from './facts/cascades.ts';
import { bulkChanges } from './facts/bulk-changes.ts';
import { claimOrder } from './facts/claim-order.ts';
import { claiming } from './facts/claiming.ts';
import { consecutiveClaims } from './facts/consecutive-claims.ts';
import { continuations } from './facts/continuations.ts';
import { counting } from './facts/counts.ts';
import { executorLists } from './facts/executors.ts';
import { batchFiring } from './facts/batch-firing.ts';
import { firing } from './facts/firing.ts';
import { pruningExecutors } from './facts/pruning-executors.ts';
import { capabilities } from './facts/notifications.ts';
import { idempotentKeys } from './facts/idempotent-keys.ts';
import { idempotentResults } from './facts/idempotent-results.ts';
import { identity } from './facts/identity.ts';
import { keepOption } from './facts/keep-option.ts';
import { lanes } from './facts/lanes.ts';
import { lastStates } from './facts/last-states.ts';
import { leases } from './facts/leases.ts';
import { lists } from './facts/lists.ts';
import { markingSucceeded } from './facts/marking-succeeded.ts';
import { parentRaces } from './facts/parent-races.ts';
import { pauses } from './facts/pauses.ts';
import { progress } from './facts/progress.ts';
import { pruning } from './facts/pruning.ts';
import { purging } from './facts/purging.ts';
import { restoringRecurringJobs } from './facts/restoring-recurring-jobs.ts';
import { reads } from './facts/reads.ts';
import { recovering } from './facts/recovering.ts';
import { recurringJobs } from './facts/recurring-jobs.ts';
import { releasing } from './facts/releasing.ts';
import { resolving } from './facts/resolving.ts';
import { resurrecting } from './facts/resurrecting.ts';
import { repairs } from './facts/repairs.ts';
import { requeueingDedupeKeys } from './facts/requeueing-dedupe-keys.ts';
import { requeueingDependents } from './facts/requeueing-dependents.ts';
import { retrying } from './facts/retrying.ts';
import { runningNow } from './facts/running-now.ts';
import { running } from './facts/running.ts';
import { scopes } from './facts/scopes.ts';
import { searches } from './facts/searches.ts';
import { repeatedSettlement } from './facts/repeated-settlement.ts';
import { singleAndBatchSettlement } from './facts/single-and-batch-settlement.ts';
import { batchSettlement, concurrentSettlement } from './facts/batch-settlement.ts';
import { settling } from './facts/settling.ts';
import { severalParents } from './facts/several-parents.ts';
import { startingByKey } from './facts/starting-by-key.ts';
import { starting } from './facts/starting.ts';
import { status } from './facts/status.ts';
import { submitting } from './facts/submitting.ts';
import { tokens } from './facts/tokens.ts';
import { notifiedClaims } from './facts/notified-claims.ts';
import { uniqueKeys } from './facts/unique-keys.ts';
import { retriesWithParents } from './facts/retries-with-parents.ts';
import { nextClaimTime } from './facts/next-claim-time.ts';

/** All facts (conformance tests), grouped by topic, in the order of a job's lifecycle. */
export const factGroups: readonly FactGroup[] = Object.freeze([
  submitting,
  identity,
  uniqueKeys,
  scopes,
  starting,
  claiming,
  claimOrder,
  consecutiveClaims,
  notifiedClaims,
  nextClaimTime,
  pauses,
  concurrencyLimits,
  startingByKey,
  progress,
  status,
  settling,
  repeatedSettlement,
  batchSettlement,
  singleAndBatchSettlement,
  concurrentSettlement,
  keepOption,
  tokens,
  releasing,
  recovering,
  running,
  leases,
  cancelling,
  retrying,
  resurrecting,
  markingSucceeded,
  bulkChanges,
  requeueingDependents,
  requeueingDedupeKeys,
  repairs,
  runningNow,
  continuations,
  severalParents,
  retriesWithParents,
  parentRaces,
  cascades,
  resolving,
  pruning,
  purging,
  pruningExecutors,
  idempotentKeys,
  idempotentResults,
  recurringJobs,
  firing,
  batchFiring,
  restoringRecurringJobs,
  lastStates,
  reads,
  lists,
  searches,
  counting,
  lanes,
  executorLists,
  audit,
  capabilities,
]);

/** All facts, in order. */
export const facts: readonly Fact[] = Object.freeze(factGroups.flatMap(({ facts }) => facts));
