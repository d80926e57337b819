import { escapeInvisible } from '../input/invisible-characters.ts';
import { InvalidOptionError } from './errors.ts';
import { temporalTypeOf } from './time-mistakes.ts';

/**
 * Checks that the options of a call are an object without unknown keys, so that a misspelt option is never ignored.
 *
 * @param path the parent option, with a trailing dot, for example `'retry.'`
 * @throws InvalidOptionError naming the unknown option and its replacement, or else the valid options
 */
export function checkKnown<T extends object>(options: T, known: readonly string[], path = ''): T {
  if (typeof options !== 'object' || options === null || Array.isArray(options) || temporalTypeOf(options) !== '') {
    throw new InvalidOptionError(path.slice(0, -1) || 'options', `be an object with ${listed(known)}`, options);
  }
  for (const [option, value] of Object.entries(options)) {
    if (!known.includes(option)) {
      const message = `Unknown option \`${path}${escapeInvisible(option.slice(0, 100))}\`. ${adviceFor(option, known, path)}`;
      throw new InvalidOptionError(path + option, `be a known option (${listed(known)})`, value, { message });
    }
  }

  return options;
}

/** Like `checkKnown`, for options that may hold a credential: the error has a value's type instead of the value. */
export function checkKnownRedacted<T extends object>(options: T, known: readonly string[]): T {
  const redacted =
    typeof options === 'object' && options !== null
      ? Object.fromEntries(Object.entries(options).map(([name, value]) => [name, typeof value]))
      : typeof options;
  checkKnown(redacted as object, known);

  return options;
}

function adviceFor(option: string, known: readonly string[], path: string): string {
  const advice = adviceForForeign(option, known, path);
  if (advice !== undefined) {
    return advice;
  }

  const similar = known.find(name => isTypoOf(option.toLowerCase(), name.toLowerCase()));
  return similar === undefined ? `Valid options: ${listed(known)}.` : `Did you mean \`${path}${similar}\`?`;
}

/** Whether the names differ by at most one inserted, deleted or replaced character, or by two swapped neighbours. */
function isTypoOf(typed: string, name: string): boolean {
  let start = 0;
  while (start < name.length && typed[start] === name[start]) {
    start++;
  }

  const [a, b] = [typed.slice(start), name.slice(start)];
  const isSwapped = a[0] === b[1] && a[1] === b[0] && a.slice(2) === b.slice(2);
  return a.slice(1) === b || a === b.slice(1) || a.slice(1) === b.slice(1) || isSwapped;
}

function listed(known: readonly string[]): string {
  return known.map(option => `\`${option}\``).join(', ');
}

/** Advice, and the space-separated options of BullMQ, pg-boss or `@nestjs/schedule` that it answers. */
type Advice = ReadonlyArray<readonly [options: string, advice: string]>;

const unneeded = 'It has no equivalent here: remove it.';
const rateLimit = "Use the definition's `limit: { rate: { max, per } }`. To share it, return the same `limit.key`.";
const groupConcurrency = "Use the definition's `limit: { key, concurrency }`.";

const ofJobs: Advice = [
  ['attempts', 'Use `maxAttempts`.'],
  ['retryLimit', 'Use `maxAttempts`, which includes the first attempt.'],
  ['backoff retryBackoff', 'Use `retry`.'],
  ['retryDelay', "Use `retry`, as in `{ base: '5s' }`."],
  ['retryDelayMax', "Use `retry`, as in `{ cap: '10m' }`."],
  ['jobId', 'Use `dedupe: { key }` to deduplicate active jobs, or `id` for a request that must run once.'],
  ['deduplication singletonKey', 'Use `dedupe: { key }`.'],
  ['uniqueKey', 'Use `dedupe: { key }`. To keep the jobs of several definitions from overlapping, give them one `limit.key`.'],
  ['debounce singletonNextSlot', 'Use `dedupe: { key, replace: true }` with a `delay`.'],
  ['singletonSeconds', "Use `dedupe: { key, while: 'waiting' }` with a `delay`."],
  ['policy', "Use `dedupe: { key }` on each job to drop duplicates, or the definition's `limit` with `concurrency: 1` or `ordered: true`."],
  ['startAfter', 'Use `notBefore` or `delay`.'],
  ['expireInSeconds', "Use `timeout`, with a duration such as '30s'. To retry after a timeout, set `retry.timeouts`."],
  ['removeOnComplete', "Use `keep`, or the definition's `retention`."],
  ['removeOnFail deleteAfterSeconds', "Use the definition's `retention`."],
  ['retentionSeconds', "Use the definition's `expiresAfter`, and `retry.lifetime` to limit how long a job is retried."],
  ['heartbeatSeconds', "Use the executor's `lease`."],
  ['deadLetter', "Use the definition's `onFailure`. Failed jobs also stay in `jobs.deadLetters`."],
  ['repeat repeatJobKey', 'Use `jobs.recurring.upsert()` with `cron` or `every`.'],
  ['lifo', 'Use a higher `priority`.'],
  ['parent children', 'Use `after` on the job that runs last.'],
  ['failParentOnFailure', 'Use `after`, which always cancels a job when one of its dependencies fails.'],
  ['continueParentOnFailure ignoreDependencyOnFailure removeDependencyOnFailure', '`after` waits for success. To run a job after a failure, use `onFailure`.'],
  ['group', "Use the definition's `limit: { key }`, which computes the group from the payload."],
  ['limiter rate rateLimit', rateLimit],
  ['limit', 'Pass it to `defineJob()`, for each definition.'],
  ['groupConcurrency localGroupConcurrency', groupConcurrency],
  ['ordered', "Use the definition's `limit: { key, ordered: true }`."],
  ['concurrency', "Use the definition's `limit: { concurrency }` across all processes, or the executor's `concurrency` or `queues: { mail: 20 }`."],
  ['db', 'Use `jobs.stage(em, submission)` to enqueue in your transaction.'],
  ['data', 'Pass the payload as the first argument of `create()`.'],
  ['telemetry', 'Use `trace`, or the `telemetry` option of `Jobs`.'],
  ['notify', 'Use the `notifications` option of `Jobs`.'],
  ['warningQueueSize', 'Use `jobs.health({ maxLag })`.'],
  ['keepLogs', 'Each attempt keeps the first and last lines of `job.log()`, up to 32 KiB.'],
  ['sizeLimit', 'Payloads are limited to 1 MB. Use a `schema` for a lower limit.'],
  ['timestamp prevMillis stackTraceLimit partition returnId', unneeded],
]; // prettier-ignore

const ofDefinitions: Advice = [['delay dedupe', 'Pass it to `create()`.'], ...ofJobs];

const ofWorkflows: Advice = [
  ['steps signals repeatedSignals onCancel', 'Pass it to `defineWorkflow()`. To convert a `defineJob()`, see "Convert shared steps" in docs/upgrading.md in the package.'],
  ['entities', 'Remove it, and define a job that has steps with `defineWorkflow()`, where each step loads its own entities: see "Convert shared steps" in docs/upgrading.md in the package.'],
]; // prettier-ignore

const ofLimits: Advice = [
  ['max duration per', 'Use `limit.rate`, as in `{ max: 10, per: 1000 }`.'],
  ['groupKey id', 'Use `limit.key`, a function that returns the key of a payload.'],
];

const ofRates: Advice = [
  ['duration', "Use `per`, in milliseconds or as a duration such as '1m'."],
  ['groupKey', "Use the definition's `limit.key`, a function that returns the key of a payload."],
];

const ofRetries: Advice = [
  ['delay', 'Use `retry.base`.'],
  ['type', 'The backoff is exponential. For a fixed one, use `retry.factor: 1`.'],
  ['attempts limit', 'Use `maxAttempts`, outside `retry`.'],
];

const ofSteps: Advice = [
  ['timeout startToCloseTimeout', 'Limit the call inside the step, as in `fetch(url, { signal: AbortSignal.timeout(5000) })`.'],
]; // prettier-ignore

const ofDedupe: Advice = [
  ['id', 'Use `dedupe.key`.'],
  ['keepLastIfActive', 'Use `dedupe.replace`, which also runs the last job after an active one.'],
  ['extend reschedule', 'Use `dedupe.replace` with a `delay`.'],
  ['ttl', "Keys have no time to live. To throttle, use `dedupe.while: 'waiting'` with a `delay`."],
];

const ofRetention: Advice = [
  ['age count limit', "Retention is by age and state, as in `{ succeeded: '1d', failed: '1w' }`."],
];

const ofExecutors: Advice = [
  ['concurrency localConcurrency teamSize teamConcurrency', 'Use `concurrency`, or `queues: { mail: 20 }` for one per queue.'],
  ['batchSize perJobResults', 'Use `transactionalBatch()` for several jobs in one transaction. For bulk requests, see docs/bulk-calls.md in the package.'],
  ['groupConcurrency localGroupConcurrency', groupConcurrency],
  ['group', "Use the definition's `limit: { key, concurrency, rate }`."],
  ['ignoreGroups', 'Use `jobs.limits.pause(key)`, which applies to all executors.'],
  ['limiter', rateLimit],
  ['lockDuration', 'Use `lease`.'],
  ['lockRenewTime heartbeatRefreshSeconds', 'Use `renewEvery`.'],
  ['skipLockRenewal skipStalledCheck', 'Use `lease: false`, but only for a single worker process.'],
  ['stalledInterval', 'Use `maintenanceInterval`.'],
  ['maxStalledCount', "Use the definition's `onInterrupt: 'requeue'`. An interrupted attempt counts towards `maxAttempts`."],
  ['maxStartedAttempts', "Use the definition's `maxAttempts`."],
  ['drainDelay pollingIntervalSeconds notifyPollingIntervalSeconds', "Use `pollInterval`, with a duration such as '2s'."],
  ['removeOnComplete removeOnFail', 'Use `retention`.'],
  ['autorun', 'An executor runs once you call its `start()`.'],
  ['metrics', 'Use `statistics`.'],
  ['telemetry', 'Use the `telemetry` option of `Jobs`.'],
  ['connection prefix', 'Jobs are stored in the database of the `orm` option of `Jobs`.'],
  ['settings', "Use the definition's `retry`, or throw `RetryAfterError` for a custom backoff."],
  ['transactional', 'Call `job.transactional()` in the handler.'],
  ['transactionTimeoutSeconds', "Use the definition's `timeout`."],
  ['priority minPriority maxPriority orderByCreatedOn', 'Jobs always start by priority, then by due time. Use `queues` to select jobs.'],
  ['ignoreStartAfter', 'Use `jobs.runNow()` to start a delayed job.'],
  ['useWorkerThreads workerForkOptions workerThreadsOptions', 'There are no sandboxed processors: run an executor with those `queues` in its own process, or see docs/worker-threads.md in the package.'],
  ['maximumRateLimitDelay includeMetadata burstWhenReadyExceeds burstWhenBatchFull runRetryDelay blockingConnection skipVersionCheck skipWaitingForReady', unneeded],
]; // prettier-ignore

const ofInstances: Advice = [
  ['connection connectionString host port database user password ssl options application_name max db backend', 'Jobs are stored in the database of `orm`: configure the connection in MikroORM.'],
  ['schema prefix', "The tables are in the schema of `orm`. To separate tenants, use a job's `scope`."],
  ['migrate createSchema', "Add `...jobEntities` to the ORM's `entities`, and create the tables with a migration."],
  ['connectionTimeoutMillis', 'Use `connectionTimeout`.'],
  ['useListenNotify', 'Use `notifications`.'],
  ['openTelemetry', 'Use `telemetry: openTelemetry()`.'],
  ['defaultJobOptions', 'Use `defineJob.withDefaults()`.'],
  ['settings', "Use the definition's `retry`, or throw `RetryAfterError` for a custom backoff."],
  ['streams', 'Use `jobs.events.subscribe()`.'],
  ['supervise schedule', 'Every executor runs maintenance and schedules. A process without one runs neither.'],
  ['superviseIntervalSeconds maintenanceIntervalSeconds monitorIntervalSeconds', "Use the executor's `maintenanceInterval`."],
  ['instanceName', "Use the executor's `name`."],
  ['instanceHeartbeatSeconds', "Use the executor's `renewEvery`."],
  ['persistQueueStats', "Use the executor's `statistics`."],
  ['warningQueueSize', 'Use `jobs.health({ maxLag })`.'],
  ['persistWarnings warningRetentionDays warningSlowQuerySeconds', 'Warnings go to `logger`.'],
  ['monitorVacuum reindex reindexIntervalSeconds', 'Run `mikro-orm-jobs doctor` to check vacuum and indexes.'],
  ['blockingConnection skipVersionCheck skipWaitingForReady skipMetasUpdate allowSchemaCaseVariant registerInstance', unneeded],
  ['notifyHeartbeatIntervalMs notifyHeartbeatTimeoutMs notifyKeepAliveInitialDelayMs queueStatRetentionDays', unneeded],
  ['clockMonitorIntervalSeconds cronWorkerIntervalSeconds cronMonitorIntervalSeconds', unneeded],
  ['queueCacheIntervalSeconds bamIntervalSeconds flowIntervalSeconds', unneeded],
]; // prettier-ignore

const ofSchedules: Advice = [
  ['pattern', 'Use `cron`.'],
  ['tz utc utcOffset', 'Use `timeZone`.'],
  ['key jobId', 'The id of a schedule is the first argument of `jobs.recurring.upsert()`.'],
  ['offset', '`every` has no offset: use `cron`.'],
  ['immediately', 'Also submit the job once.'],
  ['startDate endDate limit count', 'A schedule runs from `jobs.recurring.upsert()` until `jobs.recurring.remove()`.'],
  ['waitForCompletion singletonKey', 'Use `overlap`.'],
  ['prevMillis', unneeded],
];

const ofMessages: Advice = [
  ['delay notBefore availableAt startAfter', 'To send a message later, stage a delayed job that adds it: see "Delay a message" in docs/outbox.md in the package.'],
]; // prettier-ignore

/**
 * Says what replaces an option of another job queue. The same name needs different advice in different calls, which are
 * told apart by `path` or by an option that only they have.
 */
function adviceForForeign(option: string, known: readonly string[], path: string): string | undefined {
  const tables: ReadonlyArray<readonly [applies: boolean, Advice]> = [
    [path === 'retry.', ofRetries],
    [path === 'dedupe.', ofDedupe],
    [path === 'retention.', ofRetention],
    [path === 'limit.', ofLimits],
    [path.endsWith('rate.'), ofRates],
    [known.join() === 'maxAttempts,retry', ofSteps],
    [known.includes('keep'), known.includes('notBefore') ? ofJobs : ofDefinitions],
    [known.includes('keep') && !known.includes('notBefore'), ofWorkflows],
    [known.includes('drainTimeout'), ofExecutors],
    [known.includes('clock') && known.includes('trace'), ofInstances],
    [known.includes('cron'), ofSchedules],
    [known.includes('read'), [['keepDeadLetters', 'Remove it: every consumer stores its dead letters.']]],
    // The calls are `outbox.add()`, `defineMessage()` and a message definition's `create()`.
    [known.includes('sendBefore') || known.includes('subscribers') || known.join() === 'id,scope', ofMessages],
    // pg-boss takes job options in a schedule, and BullMQ's Nest decorator takes worker options.
    [known.includes('job') && known.includes('cron'), prefixed('It belongs to the job.', ofJobs)],
    [known.includes('transactional'), prefixed('It belongs to the executor.', ofExecutors)],
  ];

  return tables
    .flatMap(([applies, table]) => (applies ? table : []))
    .find(([names]) => names.split(' ').includes(option))?.[1];
}

function prefixed(prefix: string, table: Advice): Advice {
  const standsAlone = (advice: string) => advice === unneeded || advice.startsWith("Use the definition's");
  return table.map(([names, advice]) => [names, standsAlone(advice) ? advice : `${prefix} ${advice}`]);
}

export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}
