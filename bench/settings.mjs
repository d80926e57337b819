const burst = { pollingIntervalSeconds: 0.5, burstWhenBatchFull: true };
const notify = { notify: true, notifyPollingIntervalSeconds: 5 };

/** Each system's worker options, by the name of the setting. `tuned` is the fastest that we found for empty handlers. */
export const settings = {
  ours: {
    default: {},
    tuned: { concurrency: 2000 },
    'tuned for writes': { concurrency: 400 },
    transactional: { concurrency: 24 },
    'concurrency per queue': { queues: { queue0: 10, mail: 5, reports: 1 } },
    '400 at once': { concurrency: 400 },
    '40 shared slots': { concurrency: 40 },
    '2 slots per queue': { queues: Object.fromEntries(Array.from({ length: 20 }, (_, n) => [`queue${n}`, 2])) },
  },
  'graphile-worker': {
    default: { concurrentJobs: 10 },
    tuned: { concurrentJobs: 24, localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 },
  },
  'pg-boss': {
    default: {},
    'batches of ten': { batchSize: 10, ...burst, ...notify },
    'group concurrency, batches of ten': { batchSize: 10, groupConcurrency: 2, ...burst },
    'group concurrency, single jobs': {
      localConcurrency: 10,
      batchSize: 1,
      groupConcurrency: 2,
      pollingIntervalSeconds: 0.5,
    },
    'group concurrency, 400 at once': { batchSize: 400, groupConcurrency: 2, ...burst },
    tuned: { localConcurrency: 4, batchSize: 1000, ...burst },
    transactional: { transactional: true, localConcurrency: 24, batchSize: 1, pollingIntervalSeconds: 0.5 },
  },
  bullmq: {
    default: { concurrency: 10 },
    tuned: { concurrency: 100 },
  },
  dbos: {
    default: {},
  },
  plainjob: {
    default: {},
  },
  sidequest: {
    inline: { fork: false, runner: 'inline', jobPollingInterval: 1 },
  },
};
