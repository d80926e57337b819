export { Jobs, type JobHandler, type JobOf, type JobsOutbox } from './jobs.ts';
export type { ExecutorOptions, JobsOptions } from './jobs-options.ts';

export { defineJob } from './core/job/defining/define-job.ts';
export type { DefinitionOptions } from './core/job/defining/definition-options.ts';
export {
  type AnyDefinition,
  type JobDefinition,
  type JobDefinitionWithResult,
  type JobResult,
  type Payload,
  type PayloadInput,
} from './core/job/definition.ts';
export type { WithSteps } from './core/job/steps/step-definition.ts';
export type { StepMethods, WaitOptions } from './core/attempts/step-methods.ts';
export type { BatchCounts, SignalAnswer, StepKind, StepSnapshot, StepState } from './core/job/steps/step.ts';
export { StepError } from './core/job/steps/step-error.ts';
export { NoResultError } from './core/job/result.ts';
export type { TypedJob } from './control/jobs/typed-job.ts';
export type { Duration } from './core/basics/duration.ts';
export type { Dedupe, DedupeOptions } from './core/job/dedupe.ts';
export type { Identity, Submission, SubmissionOptions } from './core/job/submission.ts';
export type { ResolvedRetryPolicy, RetryPolicy } from './core/job/retry-policy.ts';
export type { StandardSchema } from './core/job/standard-schema.ts';
export type { Limit, LimitOptions, RateLimit } from './core/job/limit.ts';
export type { Keep } from './core/job/keep.ts';
export type { JobKey } from './core/basics/job-key.ts';
export {
  activeStates,
  attemptStates,
  finishedStates,
  jobStates,
  type AttemptState,
  type FinishedState,
  type JobState,
  type OnInterrupt,
} from './core/job/states.ts';
export type { JobFailure } from './core/job/failure-job.ts';
export { failureReasons, type FailureReason } from './core/job/failure-reason.ts';
export type { JobDetails, JobEdge, JobFamily } from './core/job/job-details.ts';
export type { AttemptSnapshot, JobSnapshot, Matched, StageResult } from './core/job/snapshot.ts';
export type { Control, JobsById, ScopedJobs, TransactionControl } from './control/control.ts';
export type { JobControl, SingleJobs } from './control/jobs/job-control.ts';
export type {
  ChildrenOption,
  RepairOptions,
  ResurrectOptions,
  RetryOptions,
} from './control/jobs/job-control-options.ts';
export type { DeadLetterGroup, DeadLetterGroups } from './control/dead-letters/dead-letter-groups.ts';
export type { DeadLetterFilter, DeadLetters, ScopedDeadLetterFilter } from './control/dead-letters/dead-letters.ts';
export type { Retention } from './core/attempts/retention.ts';
export type {
  CancelAnswer,
  MarkSucceededAnswer,
  RescheduleAnswer,
  ResurrectAnswer,
  RetryAnswer,
  RunNowAnswer,
} from './core/contracts/operator-answers.ts';
export type { Repair, RepairAnswer, Resurrection } from './core/contracts/repair.ts';
export { Executor } from './executor/executor.ts';
export type { RunUntilIdleOptions, RunUntilIdleResult } from './executor/idle-run.ts';
export type { Relay } from './relay/relay.ts';
export type { RelayOptions } from './relay/relay-options.ts';
export type { InboxControl, InboxPage } from './control/messages/inbox-control.ts';
export type { DeadLetteredMessage, InboxFilter, ReplayAnswer } from './core/contracts/messages/inbox-queries.ts';
export type { OutboxControl, OutboxPage } from './control/messages/outbox-control.ts';
export type { OutboxCounts, OutboxFilter, OutboxMessageSnapshot } from './core/contracts/messages/outbox-queries.ts';
export { outboxStates, stopCodes, type OutboxState, type StopCode } from './core/messages/outbox-states.ts';
export type { FromJson } from './core/basics/from-json.ts';
export type { OnceOptions } from './core/attempts/once-options.ts';
export type { HandlerResult, RegisteredHandler, RunningJob } from './core/attempts/handler.ts';
export { AttemptAbortedError, type AbortWhy } from './core/attempts/abort-reason.ts';
export {
  KeyInProgressError,
  PermanentError,
  RetryAfterError,
  SnoozeError,
  PayloadInvalidError,
  ResultInvalidError,
} from './core/basics/handler-errors.ts';
export { QueryTooSlowError, RepairMismatchError, UpdateRefusedError } from './core/contracts/control-errors.ts';
export {
  AmbientTransactionError,
  AttemptMissingError,
  AttemptSettledError,
  ConnectionTimeoutError,
  EntitiesNotRegisteredError,
  EntityManagerMismatchError,
  ExecutorStalledError,
  InsertRefusedError,
  InvalidOptionError,
  InvalidSubmissionError,
  JobIdentityConflictError,
  JobsError,
  ParentNotFoundError,
  SavepointConflictError,
  SchemaMissingError,
  StaleAttemptError,
  TransactionControlError,
  TransactionEndedError,
  TransactionRequiredError,
  UnsupportedDriverError,
  type IdentityDifference,
} from './core/basics/errors.ts';
export { UnsupportedDatabaseError } from './core/basics/unsupported-database-error.ts';
export {
  ConcurrentUnitError,
  MessageLostError,
  UnitControlError,
  UnitEndedError,
  UnitRolledBackError,
} from './unit-of-work/errors.ts';
export type { ConsumeOptions, ExecuteOptions, PruneOptions, UnitOfWork } from './unit-of-work/unit-of-work.ts';
export type { Consumed } from './unit-of-work/consumed.ts';
export type { UnitOfWorkOptions } from './unit-of-work/options.ts';
export type { Outbox, Unit } from './unit-of-work/unit.ts';
export {
  InvalidMessageError,
  MessageContractError,
  MessageRefusedError,
  type ContractDifference,
  type Message,
  type OutboxOptions,
} from './core/messages/message.ts';
export type { OutgoingMessage, PublishAnswer, Transport } from './core/messages/transport.ts';
export { CreationClock, type Clock } from './core/basics/clock.ts';
export type { Logger, LogFields } from './core/basics/logger.ts';
export type {
  EventAttempt,
  EventFields,
  EventJob,
  EventMessage,
  EventName,
  ExecutorLoop,
  JobsEvent,
  JobsEvents,
  JobsListener,
} from './core/events/events.ts';
export type {
  ExecutorHealth,
  Health,
  HealthCheck,
  HealthOptions,
  HealthStatus,
  QueueHealth,
} from './control/monitoring/health.ts';
export type { TraceContext } from './core/job/trace-context.ts';
export type { TraceHook } from './core/job/tracing.ts';
export type { JobsTelemetry, MeasuredJobs, ReceivedMessage, Telemetry } from './core/telemetry/telemetry.ts';
export { MiddlewareError, type JobMiddleware, type MiddlewareJob } from './core/attempts/middleware.ts';

// The store contract: for a custom executor or a custom store.
export type { ExecutorHost } from './executor/executor-host.ts';
export type { ExecutorEnvironment } from './core/contracts/executor-environment.ts';
export { EventStream } from './core/events/event-stream.ts';
export type {
  AttemptStatus,
  ClaimAnswer,
  ClaimRequest,
  ExecutorRegistration,
  JobStore,
  ProgressAnswer,
  ProgressReport,
  RecoverAnswer,
  RecoverLapsedAnswer,
  Recovered,
  Recovery,
  ReleaseAnswer,
  RenewAnswer,
  ResolveAnswer,
  RunningFilter,
  SettleAnswer,
  StoreCapabilities,
} from './core/contracts/job-store.ts';
export type { StoreHint } from './core/contracts/store-hint.ts';
export type { BulkChanges, FamilyAnswer, FamilyReturn, ReturnAnswer } from './core/contracts/bulk-changes.ts';
export type { PruneAnswer, PrunePolicy } from './core/contracts/prune-policy.ts';
export type {
  Attempt,
  AttemptRef,
  Progress,
  RunningAttempt,
  Settlement,
  SettlementOutcome,
} from './core/contracts/attempt.ts';
export type { DueLane } from './core/contracts/due-lane.ts';
export type { OfferedSlot, SlotOffer } from './core/contracts/slot-offer.ts';
export type { JobFilter, SearchedText } from './core/contracts/queries/job-filter.ts';
export type {
  Backlog,
  ExecutorSnapshot,
  JobCount,
  JobQueries,
  ListedJob,
  ListedQueries,
  ListPosition,
  ReasonCount,
} from './core/contracts/queries/job-queries.ts';
export type { ExecutorProblem } from './core/contracts/executor-problem.ts';
export type {
  AwaitedParent,
  BoundedCount,
  Lane,
  LaneList,
  LaneQueries,
} from './core/contracts/queries/lane-queries.ts';
export type {
  BriefJob,
  JobOrder,
  OperatorQueries,
  SearchAnswer,
  SearchPosition,
  SearchRequest,
} from './core/contracts/queries/operator-queries.ts';
export type { StatisticsOptions } from './control/monitoring/statistics.ts';
export type { AuditPage } from './control/audit-page.ts';
export {
  auditActions,
  type AuditAction,
  type AuditAnswer,
  type AuditEntry,
  type AuditFilter,
  type AuditQueries,
  type BulkCall,
  type DoneBy,
} from './core/contracts/audit-queries.ts';
export type {
  AttemptNumbers,
  DefinitionCounts,
  DefinitionNumbers,
  PeriodCounts,
  PeriodNumbers,
  Quantiles,
  Statistics,
  StatisticsQueries,
  AttemptCounts,
  Buckets,
} from './core/contracts/queries/statistics-queries.ts';
export type { NotServed, WaitingReason } from './control/monitoring/waiting-reason.ts';
export type { AwaitedStep } from './control/steps/awaited-step.ts';
export type { WhyWaiting } from './control/monitoring/why-waiting.ts';
export type { Admin } from './control/admin.ts';
export type { UnknownJobs } from './core/monitoring/unserved-jobs.ts';
export type { BulkAnswer, BulkOptions } from './control/jobs/bulk-options.ts';
export type { StateCounts } from './core/contracts/queries/state-counts.ts';
export type { JobCounts } from './control/jobs/job-counts.ts';
export type { JobPage, PageOptions } from './control/jobs/job-page.ts';
export type { Overview, OverviewOptions } from './control/monitoring/overview.ts';
export type { Problem } from './control/monitoring/problems.ts';
export type { QueueLag } from './control/monitoring/queue-lag.ts';
export { WaitTimeoutError } from './control/jobs/wait.ts';
export type { ClaimKeyAnswer, IdempotencyStore } from './core/contracts/idempotency-store.ts';
export type { QueueSettings, QueueStore } from './core/contracts/queue-store.ts';
export type { ActorOption } from './control/actor.ts';
export type { LimitControl } from './control/limits/limit-control.ts';
export type { LimitKeyCounts } from './control/limits/key-facts.ts';
export type { LimitKeyStatus } from './core/contracts/limit-store.ts';
export type { QueueControl, QueueLoad } from './control/queue-control.ts';
export type {
  Firing,
  JobTemplate,
  Overlap,
  RecurringJob as StoredRecurringJob,
  RecurringStore,
  RecurringUpsert,
  PutBack,
  Resumption,
  Missed,
} from './core/contracts/recurring-store.ts';
export type { RecurringControl } from './control/recurring/recurring-control.ts';
export type { RecurringIntervalOptions, RecurringOptions } from './core/recurring/recurring-options.ts';
export type { RecurringPage, RecurringPageOptions } from './control/recurring/recurring-page.ts';
export type { OccurrencesOption, RecurringSnapshot } from './control/recurring/recurring-snapshot.ts';
// Logic that all stores share, for use in a custom store.
export { entryOf, noteOf, type AuditNote } from './core/stores/audit-note.ts';
export { attemptStatus, stateSettledBefore, whyNotEnded, type AttemptFate } from './core/stores/attempt-status.ts';
export { occurrencesOf } from './core/recurring/occurrences-of.ts';
export { refuseCircle } from './core/stores/custom-store-checks.ts';
export { refuseForeignRepair } from './core/stores/refuse-foreign-repair.ts';
export { differencesBetween, type RequestFields } from './core/stores/same-request.ts';
export type { Micros } from './core/basics/time.ts';

export {
  IdempotencyClaim,
  InboxMessage,
  Job,
  JobAttempt,
  JobAudit,
  JobDependency,
  JobExecutor,
  JobLimitKey,
  JobQueue,
  JobStatistics,
  JobStep,
  OutboxMessage,
  ReadOnlyEntityError,
  RecurringJob,
  jobEntities,
} from './entities/index.ts';
