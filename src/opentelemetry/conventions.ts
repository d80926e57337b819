/**
 * Attribute names from the semantic conventions for messaging, version 1.45. Those aren't stable yet: follow a rename
 * here and note it in the changelog. Names that the conventions lack start with `messaging.mikro_orm_jobs` or
 * `mikro_orm_jobs`.
 */
export const attributes = {
  system: 'messaging.system.name',
  operationName: 'messaging.operation.name',
  operationType: 'messaging.operation.type',
  destination: 'messaging.destination.name',
  messageId: 'messaging.message.id',
  messageCount: 'messaging.batch.message_count',
  errorType: 'error.type',

  queue: 'messaging.mikro_orm_jobs.queue',
  version: 'messaging.mikro_orm_jobs.version',
  scope: 'messaging.mikro_orm_jobs.scope',
  attempt: 'messaging.mikro_orm_jobs.attempt',
  failedJobId: 'messaging.mikro_orm_jobs.failed_job_id',
  outcome: 'messaging.mikro_orm_jobs.outcome',
  state: 'messaging.mikro_orm_jobs.state',
  schedule: 'messaging.mikro_orm_jobs.schedule',
  problem: 'messaging.mikro_orm_jobs.problem',
} as const;

export const system = 'mikro_orm_jobs';

export const metricNames = {
  operationDuration: 'messaging.client.operation.duration',
  sentMessages: 'messaging.client.sent.messages',
  consumedMessages: 'messaging.client.consumed.messages',
  processDuration: 'messaging.process.duration',

  waitDuration: 'mikro_orm_jobs.wait.duration',
  expired: 'mikro_orm_jobs.expired',
  merged: 'mikro_orm_jobs.merged',
  recovered: 'mikro_orm_jobs.recovered',
  up: 'mikro_orm_jobs.up',
  backlog: 'mikro_orm_jobs.backlog',
  lag: 'mikro_orm_jobs.lag',
  paused: 'mikro_orm_jobs.paused',
  demand: 'mikro_orm_jobs.demand',
  running: 'mikro_orm_jobs.executor.running',
  limit: 'mikro_orm_jobs.executor.limit',
  consumerUp: 'mikro_orm_jobs.consumer.up',
  scheduleDeclared: 'mikro_orm_jobs.schedule.declared',
  relayLag: 'mikro_orm_jobs.relay.lag',
  heldWaiting: 'mikro_orm_jobs.held_key.waiting',
  heldSince: 'mikro_orm_jobs.held_key.since',
  problems: 'mikro_orm_jobs.problems',
  heldMessageKeys: 'mikro_orm_jobs.held_messages.keys',
  heldMessagesWaiting: 'mikro_orm_jobs.held_messages.waiting',
  heldMessagesSince: 'mikro_orm_jobs.held_messages.since',
} as const;

/**
 * Histogram boundaries in seconds: those that the semantic conventions recommend (up to 10), plus longer ones, as a job
 * may run or wait for an hour.
 */
export const durationBuckets = [
  0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10, 30, 60, 300, 1800, 3600,
];
