// Typed test doubles as users wrote them for 1.2.0. Compiled by both type checks, never run.
// If one stops compiling, so do users' tests: make the new member optional, and leave the double as it is.
import type { EntityManager } from '@mikro-orm/core';
import {
  defineJob,
  defineWorkflow,
  type Clock,
  type Consumed,
  type JobFailure,
  type JobOf,
  type Jobs,
  type JobsEvent,
  type JobsEvents,
  type JobSnapshot,
  type JobsOutbox,
  type JobsTelemetry,
  type LogFields,
  type Logger,
  type MeasuredJobs,
  type Message,
  type MiddlewareJob,
  type Outbox,
  type OutgoingMessage,
  type ReceivedMessage,
  type RunningJob,
  type StageResult,
  type StepMethods,
  type Submission,
  type TraceContext,
  type Transport,
  type Unit,
} from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import type { JobsModuleOptions } from '../../src/nestjs/index.ts';
import type { Kafka } from '../../src/transports/kafka/index.ts';
import type { Nats } from '../../src/transports/nats/index.ts';
import type { HandlesMessages, Rabbitmq, RunningConsumer } from '../../src/transports/rabbitmq/index.ts';

declare const em: EntityManager;
declare const signal: AbortSignal;
/** Fits any method, as `jest.fn()` does. */
declare const mock: () => never;

const charge = defineJob<{ cents: number }>()({ name: 'charge' });
const refund = defineJob<{ cents: number }>()({ name: 'refund', steps: ['book'] });
const fulfil = defineWorkflow<{ cents: number }>()({ name: 'fulfil', steps: ['book'] });

const identity = { id: 'a', scope: '', name: 'charge', version: '1', queue: 'default', maxAttempts: 3, metadata: {} };
const trace: TraceContext = { traceParent: '' };
const failure: JobFailure = { id: 'b', name: 'charge', state: 'failed', reason: 'timeout', message: null };
const fields = {
  ...identity,
  payload: { cents: 1 },
  payloadText: '{"cents":1}',
  attempt: 1,
  scheduledFor: new Date(),
  trace,
  failure,
  signal,
  em,
};
const methods = {
  progress() {},
  log() {},
  transactional: <T>(work: (em: EntityManager) => Promise<T>) => work(em),
  once: mock,
  resultOf: mock,
};
const steps = {
  step: mock,
  transactionalStep: mock,
  iterate: mock,
  async sleep() {},
  waitForSignal: async () => null,
  stageBatch: async () => [],
  waitForBatch: mock,
};

export const middlewareJob: MiddlewareJob<EntityManager> = fields;
export const runningJob: RunningJob<{ cents: number }, EntityManager> = { ...fields, ...methods };
export const job: JobOf<typeof charge> = { ...fields, ...methods };
export const stepMethods: StepMethods<EntityManager> = steps;
export const stepJob: JobOf<typeof refund> = { ...fields, ...methods, ...steps, parallel: mock };
export const workflowJob: JobOf<typeof fulfil> = { ...fields, ...methods, ...steps, parallel: mock };

export const snapshot: JobSnapshot = {
  ...identity,
  priority: 0,
  onInterrupt: 'requeue',
  state: 'queued',
  attemptCount: 0,
  failureCount: 0,
  attemptLimit: 3,
  progress: 0,
  progressMessage: null,
  resultRef: null,
  failureReason: null,
  lastError: null,
  cancelRequestedAt: null,
  cancelReason: null,
  uniqueKey: null,
  isRepaired: false,
  changedBy: null,
  recurringId: null,
  notBefore: null,
  nextRunAt: new Date(),
  createdAt: new Date(),
  finishedAt: null,
  revision: 1,
};
export const staged: StageResult = { job: snapshot, created: true, matched: 'none' };

export const message: Message = { id: 'm', name: 'order.paid', version: '1', content: '{}' };
export const received: ReceivedMessage = { message, consumer: 'billing', trace };
export const outgoing: OutgoingMessage = {
  ...message,
  document: '{}',
  destination: null,
  key: null,
  correlationId: null,
  traceParent: null,
  traceState: null,
};
export const outcomes: Consumed[] = [
  { outcome: 'already_processed', reply: 'ack' },
  { outcome: 'lost', reply: 'requeue' },
  { outcome: 'busy', reply: 'requeue', retryAt: new Date() },
  { outcome: 'failed', reply: 'requeue', retryAt: new Date(), error: null },
  { outcome: 'dead_lettered', reply: 'reject' },
];

export const outbox: Outbox = {
  add(added: Message) {
    void added.content;
  },
};
export const unit: Unit<EntityManager> = { em, signal, stage: mock, outbox };
export const unitOfWork: Pick<Jobs['unitOfWork'], 'consume' | 'execute'> = {
  execute: work => work(unit),
  async consume(_message, _consumer, work) {
    await work(unit);
    return { outcome: 'processed', reply: 'ack' };
  },
};
export const handlesMessages: HandlesMessages<EntityManager> = { unitOfWork: { consume: mock } };
export const jobsOutbox: JobsOutbox = {
  async add() {},
  list: mock,
  get: mock,
  counts: mock,
  resend: mock,
  discard: mock,
};
export const wholeUnitOfWork: Jobs['unitOfWork'] = { ...unitOfWork, prune: async () => 0 };
export const messaging: Pick<Jobs, 'outbox' | 'unitOfWork'> = { outbox: jobsOutbox, unitOfWork: wholeUnitOfWork };

export const transport: Transport = { async publish() {} };
export const consumer: RunningConsumer = { async stop() {} };
export const broker: Rabbitmq & Nats = { async publish() {}, async close() {}, consume: async () => consumer };
export const kafkaBroker: Kafka = { async publish() {}, async close() {}, consume: async () => consumer };
export const moduleBroker: JobsModuleOptions['broker'] = { async publish() {} };

export const clock: Clock = { now: () => 0 };
export const logger: Logger = { info() {}, warn() {}, error() {} };
export const logFields: LogFields = { event: 'own' };
export const events: JobsEvents = { subscribe: () => () => {} };
export const measured: MeasuredJobs = { isRelaying: () => false, backlog: async () => [], messageLagMs: async () => 0 };
export const telemetry: JobsTelemetry = {
  send: (_operation, _submissions, next) => next(),
  trace: () => trace,
  handle: (_job, next) => next(),
  publish: (_messages, next) => next(),
  receive: (_received, next) => next(),
  listen(_event: JobsEvent) {},
  detached: work => work(),
};

// A new overload or parameter type breaks the doubles below.
type Lazy<T> = T | (() => T);
declare function stage(one: Submission): Promise<StageResult>;
declare function stage(many: readonly Submission[]): Promise<StageResult[]>;
declare function stageAndFlush(em: object, one: Lazy<Submission>): Promise<StageResult>;
declare function stageAndFlush(em: object, many: Lazy<readonly Submission[]>): Promise<StageResult[]>;
declare const recordedCall: Parameters<Jobs['stageAndFlush']>;

export const overloadedUnit: Unit<EntityManager> = { ...unit, stage };
export const overloadedJobs: Pick<Jobs, 'submit' | 'stageAndFlush'> = { submit: stage, stageAndFlush };
export const memoryJobs: Pick<Jobs, 'submit' | 'stage' | 'stageAndFlush'> = new MemoryJobs();
export const recordedSubmissions: Lazy<readonly Submission[]> = recordedCall[1];
export const inferredParameters: Pick<Jobs, 'stageAndFlush'> = {
  async stageAndFlush(_em, given): Promise<any> {
    return [typeof given === 'function' ? given() : given].flat().map(({ name }) => name);
  },
};
