/**
 * The store contract, for running an `Executor` on another database. UNSTABLE: it may change in any minor release.
 * See docs/stores/writing-a-store.md.
 *
 * @module
 */
export { CreationClock, microsOf } from '../core/basics/clock.ts';
export type { LogStore } from '../core/contracts/attempt-logs.ts';
export type {
  Attempt,
  AttemptRef,
  Progress,
  RunningAttempt,
  Settlement,
  SettlementOutcome,
} from '../core/contracts/attempt.ts';
export type { AuditAnswer, AuditQueries, BulkCall, DoneBy } from '../core/contracts/audit-queries.ts';
export type { DueLane, StoreHint, Suspicion } from '../core/contracts/claims.ts';
export type { CopyRefusal, CopyRequest } from '../core/contracts/copies.ts';
export type { HostEnvironment } from '../core/contracts/executor-contract.ts';
export type { ExecutorEnvironment, LazyEm } from '../core/contracts/executor-environment.ts';
export type { ExpiredJob, ExpiringStore, LaneExpiry } from '../core/contracts/expiry.ts';
export type { ClaimKeyAnswer, IdempotencyStore } from '../core/contracts/idempotency-store.ts';
export type {
  BriefJob,
  JobQueries,
  LaneList,
  LaneQueries,
  ListedJob,
  ListedQueries,
  ListPosition,
  OperatorQueries,
  ReasonCount,
  SearchAnswer,
  SearchPosition,
  SearchRequest,
  StateCountFilter,
} from '../core/contracts/job-queries.ts';
export type {
  AttemptStatus,
  ClaimAnswer,
  ClaimRequest,
  ExecutorRegistration,
  JobStore,
  NotEnded,
  ProgressAnswer,
  ProgressReport,
  RecoverAnswer,
  Recovered,
  RecoverLapsedAnswer,
  Recovery,
  ReleaseAnswer,
  RenewAnswer,
  ResolveAnswer,
  RunningFilter,
  SettleAnswer,
  StoreCapabilities,
} from '../core/contracts/job-store.ts';
export type { DueKey, LaneName, PrunesLimitKeys } from '../core/contracts/limits.ts';
export type {
  BulkChanges,
  Conditional,
  Deferral,
  DeferredJob,
  Descendants,
  FamilyAnswer,
  StoreCancelAnswer,
  FamilyReturn,
  PruneAnswer,
  PrunePolicy,
  Repair,
  Repairs,
  Resurrection,
  ReturnAnswer,
} from '../core/contracts/operator-actions.ts';
export type { QueueStore } from '../core/contracts/queue-store.ts';
export type {
  FireAnswer,
  Firing,
  JobTemplate,
  PutBack,
  RecurringStore,
  RecurringChanges,
  RecurringLane,
  RecurringUpsert,
  Resumption,
  RecurringJob as StoredRecurringJob,
} from '../core/contracts/recurring-store.ts';
export type {
  AttemptCounts,
  Buckets,
  DefinitionCounts,
  PeriodCounts,
  StatisticsQueries,
} from '../core/contracts/statistics-queries.ts';
export type {
  CheckpointWriter,
  PlainStep,
  Stage,
  StepAttempt,
  StepEnvironment,
  StepMode,
  StepTransaction,
  Transactional,
} from '../core/contracts/step-environment.ts';
export type {
  BatchStore,
  CheckpointAnswer,
  PendingJob,
  PrunesOrphanedSteps,
  Signal,
  StepStore,
  StoresSteps,
} from '../core/contracts/step-store.ts';
export type {
  CrashAnswer,
  ExhaustiveRequest,
  FillRequest,
  ListRequest,
  MergedPage,
  MergingStore,
  NotifiedClaimAnswer,
  PollAnswer,
  QueueClaimRequest,
  ResultSettlement,
  ResultStore,
  RetentionException,
  SharedPrunePolicy,
  Store,
  StoredExecutors,
  SubjectFilter,
} from '../core/contracts/store.ts';
export { EventStream } from '../core/events/event-stream.ts';
export type { DedupeKey } from '../core/job/dedupe.ts';
export type { Expiry } from '../core/job/expiry.ts';
export type { LimitKeys } from '../core/job/limit.ts';
export type { StoredResult } from '../core/job/result.ts';
export type { RoundRow, StoredRounds } from '../core/job/signal-rounds.ts';
export type { Checkpoint, SignalLimit, SignalOutcome, StoredStep } from '../core/job/steps.ts';
export type { StoredOptions } from '../core/job/stored-options.ts';
export { occurrencesOf } from '../core/recurring/occurrences-of.ts';
export { attemptStatus, stateSettledBefore, whyNotEnded, type AttemptFate } from '../core/rules/attempt-status.ts';
export { entryOf, noteOf, type AuditNote } from '../core/rules/audit-note.ts';
export { differencesBetween, refuseCircle, type RequestFields } from '../core/rules/insert-rules.ts';
export { refuseForeignRepair } from '../core/transitions/operator-actions.ts';
export type { ExecutorHost } from '../executor/executor-host.ts';
