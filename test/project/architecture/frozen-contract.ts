/** The members of the public store contract. Never add one: extend the internal `Store` type instead. */
export const frozenContract: Readonly<Record<string, string>> = {
  JobStore: `
    capabilities submit register updateExecutor? renew recoverLapsed retire retireUnleased claim tryStart progress
    status settle release recover running cancel resolve retry resurrect markSucceeded runNow get prune purge
    subscribe offerSlots? cancelAll? retryAll? resurrectAll? returnFamily? repair?
  `,
  JobQueries: `
    attempts list counts countsByReason backlog cancelledChildren? areParents? executors lanes? countOrphans?
    countUpTo? countBefore? awaitedParents? search? searchBriefly? find? details? family? noteCall? audit?
    pruneAudit? writeStatistics? statistics? pruneStatistics?
  `,
  QueueStore: `
    setQueuePaused setQueueLimit queueSettings
  `,
  RecurringStore: `
    upsertRecurring replaceRecurring getRecurring listRecurring pageOfRecurring? removeRecurring pauseRecurring
    resumeRecurring dueRecurring fire fireAll? farthest? putBack? runRecurringNow
  `,
  IdempotencyStore: `
    claimKey completeKey releaseKey pruneKeys
  `,
};
