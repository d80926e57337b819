import { expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { defineMessage } from '../../src/core/messages/define-message.ts';
import { checkedOutboxOptions } from '../../src/core/messages/message.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { HandleJob } from '../../src/nestjs/decorators.ts';

const sync = defineJob<null>()({ name: 'sync' });
const synced = defineMessage<null>()({ name: 'synced', key: null });
const jobs = new MemoryJobs();

const calls = {
  create: (options: object) => sync.create(null, options),
  defineJob: (options: object) => defineJob<null>()({ name: 'a', ...options }),
  retry: (options: object) => sync.create(null, { retry: options }),
  dedupe: (options: object) => sync.create(null, { dedupe: { key: 'a', ...options } }),
  limit: (options: object) => defineJob<null>()({ name: 'a', limit: options }),
  rate: (options: object) => defineJob<null>()({ name: 'a', limit: { rate: { max: 1, per: 1, ...options } } }),
  executor: (options: object) => jobs.executor({ handlers: [jobs.handler(sync, () => {})], ...options }),
  Jobs: (options: object) => new MemoryJobs(options),
  upsert: (options: object) => jobs.recurring.upsert('a', { cron: '0 3 * * *', job: sync.create(null), ...options }),
  HandleJob: (options: object) => HandleJob(sync, options),
  defineMessage: (options: object) => defineMessage<null>()({ name: 'a', key: null, ...options }),
  'message.create': (options: object) => synced.create(null, options),
  'outbox.add': checkedOutboxOptions,
};
type Call = keyof typeof calls;

async function messageOf(call: Call, option: string): Promise<string> {
  try {
    await calls[call]({ [option]: 1 });
  } catch (error) {
    return (error as Error).message;
  }

  return 'accepted';
}

const ofQueues = `attempts backoff lifo removeOnComplete removeOnFail keepLogs stackTraceLimit sizeLimit timestamp
  expireInSeconds retentionSeconds deleteAfterSeconds retryLimit retryDelay retryBackoff retryDelayMax heartbeatSeconds deadLetter`;

/** The options of BullMQ 6.7 and pg-boss 12.38 that don't have the same name here. */
test.each<[Call, string]>([
  ['create', `${ofQueues} jobId repeat repeatJobKey parent prevMillis deduplication telemetry failParentOnFailure
    continueParentOnFailure ignoreDependencyOnFailure removeDependencyOnFailure
    startAfter singletonKey singletonSeconds singletonNextSlot group db data returnId`],
  ['defineJob', `${ofQueues} delay policy partition warningQueueSize notify`],
  ['retry', 'type delay'],
  ['dedupe', 'id ttl extend reschedule keepLastIfActive'],
  ['limit', 'max duration groupKey id'],
  ['rate', 'duration groupKey'],
  ['executor', `autorun limiter metrics maximumRateLimitDelay maxStartedAttempts maxStalledCount stalledInterval removeOnComplete
    removeOnFail skipStalledCheck skipLockRenewal drainDelay lockDuration lockRenewTime runRetryDelay settings useWorkerThreads
    workerForkOptions workerThreadsOptions telemetry connection blockingConnection skipVersionCheck skipWaitingForReady prefix
    pollingIntervalSeconds notifyPollingIntervalSeconds burstWhenReadyExceeds burstWhenBatchFull includeMetadata priority
    orderByCreatedOn batchSize ignoreStartAfter minPriority maxPriority localConcurrency localGroupConcurrency groupConcurrency
    heartbeatRefreshSeconds perJobResults transactional transactionTimeoutSeconds`],
  ['Jobs', `connection blockingConnection skipVersionCheck skipWaitingForReady prefix defaultJobOptions streams skipMetasUpdate settings
    application_name database user password host port schema ssl connectionString options max db connectionTimeoutMillis
    notifyHeartbeatIntervalMs notifyHeartbeatTimeoutMs notifyKeepAliveInitialDelayMs schedule clockMonitorIntervalSeconds
    cronWorkerIntervalSeconds cronMonitorIntervalSeconds supervise migrate createSchema allowSchemaCaseVariant warningSlowQuerySeconds
    warningQueueSize superviseIntervalSeconds maintenanceIntervalSeconds queueCacheIntervalSeconds monitorIntervalSeconds persistWarnings
    warningRetentionDays persistQueueStats queueStatRetentionDays bamIntervalSeconds flowIntervalSeconds reindex reindexIntervalSeconds
    monitorVacuum backend registerInstance instanceName instanceHeartbeatSeconds useListenNotify openTelemetry`],
  ['upsert', 'endDate startDate pattern key limit immediately count offset prevMillis jobId tz retryLimit singletonKey'],
])('each option of BullMQ and pg-boss gets advice from %s', async (call, names) => {
  for (const option of names.split(/\s+/)) {
    expect(await messageOf(call, option)).toMatch(new RegExp(`^Unknown option \`(\\w+\\.)*${option}\`\\. (?!Valid options|Did you mean)`));
  }
}); // prettier-ignore

test.each<[Call, string, string]>([
  ['create', 'jobId', '`dedupe: { key }`'],
  ['create', 'deduplication', '`dedupe: { key }`'],
  ['create', 'singletonKey', '`dedupe: { key }`'],
  ['create', 'repeat', '`every`'],
  ['create', 'expireInSeconds', '`retry.timeouts`'],
  ['defineJob', 'deadLetter', '`onFailure`'],
  ['defineJob', 'delay', 'Pass it to `create()`'],
  ['create', 'group', '`limit: { key }`'],
  ['create', 'limit', 'Pass it to `defineJob()`'],
  ['defineJob', 'limiter', '`limit: { rate: { max, per } }`'],
  ['defineJob', 'concurrency', '`limit: { concurrency }`'],
  ['defineJob', 'policy', '`ordered: true`'],
  ['limit', 'max', 'Use `limit.rate`'],
  ['rate', 'duration', 'Use `per`'],
  ['executor', 'limiter', '`limit: { rate: { max, per } }`'],
  ['executor', 'groupConcurrency', '`limit: { key, concurrency }`'],
  ['executor', 'group', '`limit: { key, concurrency, rate }`'],
  ['executor', 'ignoreGroups', '`jobs.limits.pause(key)`'],
  ['HandleJob', 'limiter', "`limiter`. Use the definition's `limit"],
  ['executor', 'localConcurrency', '`queues: { mail: 20 }`'],
  ['HandleJob', 'concurrency', 'It belongs to the executor. Use `concurrency`'],
  ['Jobs', 'defaultJobOptions', '`defineJob.withDefaults()`'],
  ['upsert', 'jobId', 'The id of a schedule'],
  ['upsert', 'retryLimit', 'It belongs to the job. Use `maxAttempts`'],
  ['defineMessage', 'delay', 'stage a delayed job that adds it'],
  ['message.create', 'delay', 'stage a delayed job that adds it'],
  ['outbox.add', 'delay', 'stage a delayed job that adds it'],
  ['outbox.add', 'notBefore', 'stage a delayed job that adds it'],
])('the error of %s for `%s` names %s', async (call, option, advice) => {
  expect(await messageOf(call, option)).toContain(advice);
});
