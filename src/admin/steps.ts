import { dateOf, type Micros } from '../core/basics/clock.ts';
import { describeKey, InvalidOptionError, shown } from '../core/basics/errors.ts';
import type { JobKey } from '../core/basics/job-key.ts';
import type { Signal, StepStore } from '../core/contracts/step-store.ts';
import type { Store } from '../core/contracts/store.ts';
import type { EventEmitter } from '../core/events/event-stream.ts';
import { cancelJobIdIn, cancelRows, isCancelRow } from '../core/job/cancel-job.ts';
import { formerNamesOf } from '../core/job/conversions.ts';
import { checkDefinition, type AnyDefinition } from '../core/job/definition.ts';
import { schemaOf, type ResultOption } from '../core/job/result.ts';
import { brokenRule, prepareValue } from '../core/job/stored-value.ts';
import { SignalRefusedError } from '../core/job/signal-refused.ts';
import { freeRoundOf, isRepeatedSignal, refuseSuffix, roundName, roundOf } from '../core/job/signal-rounds.ts';
import type { AttemptSnapshot, JobSnapshot } from '../core/job/snapshot.ts';
import type { SchemaInput } from '../core/job/standard-schema.ts';
import { isFinished } from '../core/job/states.ts';
import { failureOf } from '../core/job/step-failures.ts';
import {
  checkedStepName,
  hasFlag,
  hasSteps,
  isRedone,
  listedName,
  maxSteps,
  maxStepValueBytes,
  maxUnreadSignals,
  signalFlags,
  type BatchCounts,
  type SignalAnswer,
  type SignalOptions,
  type SignalOutcome,
  type SignalSchema,
  type StepKind,
  type StepName,
  type StepSnapshot,
  type StoredStep,
  type WithSteps,
} from '../core/job/steps.ts';
import { wantsPayload, type GetOptions } from './jobs/job-lists.ts';
import { timelineOf, type TimelineEntry } from './timeline.ts';
import type { ControlStores, WithStores } from './with-stores.ts';
import { permanentRefusal } from '../core/basics/handler-errors.ts';
import { hasUndefined, type KeylessEntity } from '../core/job/missing-id.ts';

/** Reads the steps of single jobs, and sends them signals. */
export interface StepControl {
  /**
   * Sends a job a signal, which its handler receives from `job.waitForSignal()`. A job accepts each name once, at any
   * time after it was enqueued. Repeating the call is safe, and returns `already_sent`. The job must have the definition's
   * name, or one in its `from`. If its version differs and its own schema rejects the value, it waits with `workflow_unknown`.
   *
   * A name in `repeatedSignals` takes no suffix, and can be sent any number of times. Repeating such a call delivers its
   * value again.
   *
   * @param name a key of the definition's `signals`, with an optional suffix: `` `approved:${round}` ``
   * @param value validated and serialized like a payload. If omitted, it is null
   * @throws SignalRefusedError if the signal reaches no workflow
   * @throws InvalidOptionError before any SQL, for an undeclared signal or an invalid id, name or value; also if the job
   *   has 1,000 unread signals, or its values would exceed 8 MB
   */
  signal<Signals extends SignalOptions, Name extends StepName<keyof Signals & string>>(
    definition: AnyDefinition & WithSteps<string, Signals>,
    id: string,
    name: Name,
    ...value: SignalArgument<SchemaInput<SignalSchema<Signals, Name>>>
  ): Promise<SignalAnswer>;

  /**
   * Returns the job's steps and signals, oldest first; none if there is no such job. The members of its batches are
   * counted on each call.
   *
   * @param options.payload also returns each step's stored value, as `valueText`
   */
  steps(id: string, options?: GetOptions): Promise<StepSnapshot[]>;

  /**
   * Like `steps()`, with each step's start, end and attempts. It includes the steps that have failed, with their errors.
   *
   * @param options.payload also returns each step's stored value, as `valueText`
   */
  timeline(id: string, options?: TimelineOptions): Promise<TimelineEntry[]>;
}

interface TimelineOptions extends GetOptions {
  /** @internal Saves two queries for a caller that has just read these. */
  readonly loaded?: { readonly job: JobSnapshot; readonly attempts: readonly AttemptSnapshot[] } | undefined;
}

type SignalArgument<Value> = null extends Value ? [value?: Value] : [value: Value];

export function stepControlOf(
  keyOf: (id: string) => JobKey,
  withStores: WithStores<Pick<ControlStores, 'jobs' | 'events' | 'keyless'>>,
): StepControl {
  return {
    signal: (definition: AnyDefinition, id: string, name: string, value?: unknown) => {
      return withStores('signal()', async ({ jobs, events, keyless }) => {
        const [key, signal] = [keyOf(id), checkedSignal(definition, name, value, keyless)];
        refuseMissingId(key.id, name, keyless);
        return (signal.isRepeated ? sendNextRound : sendSignal)(jobs.steps, events, key, signal);
      });
    },
    steps: (id: string, options: GetOptions = {}) => {
      return withStores('steps()', async ({ jobs }) => {
        return (await listSteps(jobs.steps, keyOf(id), wantsPayload(options))).map(([, snapshot]) => snapshot);
      });
    },
    timeline: (id: string, options: TimelineOptions = {}) => {
      return withStores('timeline()', async ({ jobs }) => {
        const key = keyOf(id);
        const { loaded } = options ?? {};
        const steps = await listSteps(jobs.steps, key, loaded ? options.payload === true : wantsPayload(options));
        const job = loaded?.job ?? (await jobs.get(key));

        return job === null ? [] : timelineOf(job, steps, loaded?.attempts ?? (await jobs.attempts(key)));
      });
    },
  };
}

/** Counts one batch at a time, so that a job with many batches doesn't take every connection of the pool. */
async function listSteps(
  store: StepStore,
  key: JobKey,
  withValues: boolean,
): Promise<Array<[StoredStep, StepSnapshot]>> {
  const snapshots: Array<[StoredStep, StepSnapshot]> = [];
  for (const step of (await store.history(key)).filter(each => !isCancelRow(each))) {
    const counts = step.kind === 'batch' ? Object.freeze(await store.batches.count(key.scope, step)) : null;
    snapshots.push([step, snapshotOf(step, counts, withValues)]);
  }

  return snapshots;
}

function snapshotOf(step: StoredStep, counts: BatchCounts | null, withValue: boolean): StepSnapshot {
  const { name, kind, state, deadline } = step;
  const isRejected = kind === 'signal' && hasFlag(step, signalFlags.rejected);
  // The value of an open batch is the store's own bookkeeping, and isn't JSON.
  const hasValue = !isRejected && !(kind === 'batch' && state === 'open');

  return Object.freeze({
    name,
    kind,
    // A final failure is stored as done, but a compensation must not take it for a step that has had its effect.
    state: state === 'done' && step.isFailure ? 'failed' : state,
    counts,
    deadline: deadline === null || isRejected ? null : dateOf(deadline),
    total: listedTotalOf(step),
    createdAt: dateOf(step.createdAt),
    updatedAt: dateOf(step.updatedAt),
    ...(withValue && { valueText: hasValue ? valueTextOf(step) : null }),
  });
}

function valueTextOf(step: StoredStep): string | null {
  return step.isFailure ? (failureOf(step).returned ?? null) : step.value;
}

function listedTotalOf(step: StoredStep): number {
  if (step.kind === 'signal') {
    return hasFlag(step, signalFlags.repeated) ? (roundOf(step.name) ?? 0) : 0;
  }

  return step.kind === 'step' ? 0 : step.total;
}

/**
 * Sends a value of a repeated signal. Senders and timeouts compete for each round's row, and only a loser goes on to the
 * next round. So the rounds have no gaps, even after a rollback, and each sender's values stay in order.
 */
export async function sendNextRound(
  store: StepStore,
  events: EventEmitter,
  key: JobKey,
  signal: Signal,
): Promise<SignalAnswer> {
  refuseSuffix(signal.name);

  for (let round = 0; ;) {
    const stored = await store.rounds(key, signal.name);
    const free = freeRoundOf(signal.name, stored);
    // A job of the sender's version gets the option with its next attempt.
    if (free.waitsOnce && stored.version !== signal.checkedBy) {
      return sendSignal(store, events, key, signal);
    }

    // In a transaction with an old snapshot, the read keeps returning a round that is closed.
    round = Math.max(round + 1, free.round);
    const next = { ...signal, name: roundName(signal.name, round, free.isNumberedByHand) };
    const outcome = await store.signal(key, next);
    if (outcome !== 'already_sent' && outcome !== 'timed_out') {
      return reportOutcome(outcome, events, key, next);
    }
  }
}

/** Stores a signal, and emits `signal_sent`. @throws SignalRefusedError; InvalidOptionError if it would exceed a limit of the job */
export async function sendSignal(
  store: StepStore,
  events: EventEmitter,
  key: JobKey,
  signal: Signal,
): Promise<SignalAnswer> {
  return reportOutcome(await store.signal(key, signal), events, key, signal);
}

function reportOutcome(outcome: SignalOutcome, events: EventEmitter, key: JobKey, signal: Signal): SignalAnswer {
  if (outcome === 'too_many') {
    throw tooManySignals(key, signal);
  }
  if (outcome === 'too_large') {
    throw tooLarge(key, signal);
  }
  if (outcome !== 'sent' && outcome !== 'already_sent') {
    const answer = outcome === 'last_round' || outcome === 'no_step_left' ? 'timed_out' : outcome;
    throw new SignalRefusedError(key, signal.name, answer);
  }

  if (outcome === 'sent' && events.isHeard) {
    events.emit({ event: 'signal_sent', ...key, name: signal.definition, signal: signal.name });
  }
  return outcome;
}

/** @throws InvalidOptionError unless the definition declares the signal, and the value matches its schema */
export function checkedSignal(
  definition: AnyDefinition,
  name: string,
  value: unknown = null,
  keyless?: KeylessEntity,
): Signal {
  checkDefinition(definition);
  const listed = listedName(checkedStepName('name', name));
  const signals = hasSteps(definition) ? definition.signals : {};
  if (!Object.hasOwn(signals, listed)) {
    const declared = Object.keys(signals).map(shown).join(', ') || 'none';
    throw new InvalidOptionError('name', `be one of the \`signals\` of ${definition.name} (${declared})`, name);
  }

  return {
    definition: definition.name,
    formerNames: formerNamesOf(definition),
    checkedBy: definition.version,
    isRepeated: isRepeatedSignal(definition, name),
    name,
    value: signalValueText(name, value, signals[listed]!, keyless),
  };
}

/** The error omits the value, which may be personal data. */
export function signalValueText(name: string, value: unknown, schema: ResultOption, keyless?: KeylessEntity): string {
  try {
    return prepareValue(value, 'signal', schemaOf(schema), { keyless }).text;
  } catch (error) {
    const problem = brokenRule(error, 'value');
    throw permanent(
      new InvalidOptionError('value', "be JSON that matches the signal's schema", undefined, {
        message: `Invalid value of the signal ${shown(name)}: ${problem}.`,
      }),
    );
  }
}

/** Such a signal would reach no job, or no wait. */
function refuseMissingId(id: string, name: string, keyless: KeylessEntity | undefined): void {
  const entity = (hasUndefined(id) || hasUndefined(name)) && keyless?.('id');
  if (entity) {
    const option = hasUndefined(id) ? 'id' : 'name';
    throw permanent(
      new InvalidOptionError(option, "have no id that isn't generated yet", undefined, {
        message: `The signal's \`${option}\` contains \`undefined\` while a new ${entity} has no primary key. Flush first.`,
      }),
    );
  }
}

/** Fails a job that sends the signal at once, because a retry would repeat its outside calls. */
function permanent(error: Error): Error {
  return Object.assign(error, { cause: permanentRefusal('A retry would send the same signal.') });
}

function tooManySignals(key: JobKey, { name }: Signal): InvalidOptionError {
  const max = maxUnreadSignals.toLocaleString('en');
  const message =
    `The signal ${shown(name)} was not sent: job ${describeKey(key)} has ${max} unread signals. ` +
    'For a stream of data, store rows and send one signal, or enqueue a job for each item.';

  return new InvalidOptionError('id', `name a job with fewer than ${max} unread signals`, key.id, { message });
}

function tooLarge(key: JobKey, { name }: Signal): InvalidOptionError {
  const max = maxStepValueBytes.toLocaleString('en');
  const message =
    `The signal ${shown(name)} was not sent: the steps and signals of job ${describeKey(key)} would exceed ` +
    `${max} bytes. Store large data elsewhere, and send its id.`;

  return new InvalidOptionError('value', `fit in the job's ${max} bytes of values`, undefined, { message });
}

/**
 * Validates the `redo` option of `resurrect()`. A name that matches no step is refused: with a typo, the job would skip
 * the step that the operator meant to repeat.
 *
 * @throws InvalidOptionError
 */
export async function checkedRedo(
  store: Store,
  key: JobKey,
  given: readonly string[] = [],
): Promise<{ readonly redo?: readonly string[] }> {
  const redo = checkedNames(given);
  if (redo.length === 0) {
    return {};
  }

  const steps = await store.steps.history(key);
  refuseGapInRounds(key, steps, redo);
  const unknown = redo.find(name => !steps.some(step => isRedone(step.name, [name])));
  if (unknown !== undefined && (await canBeResurrected(store, key))) {
    const message = `Job ${describeKey(key)} has no stored step ${shown(unknown)} to redo. \`steps()\` lists those that it has.`;
    throw new InvalidOptionError('redo', 'name stored steps of the job', unknown, { message });
  }

  return { redo };
}

/** Senders continue after the last round, so the job would wait in vain for an earlier one. */
function refuseGapInRounds(key: JobKey, steps: readonly StoredStep[], redo: readonly string[]): void {
  const signals = steps.filter(({ kind }) => kind === 'signal');
  const repeated = new Set(
    signals.filter(each => hasFlag(each, signalFlags.repeated)).map(({ name }) => listedName(name)),
  );
  const kept = new Set(signals.map(({ name }) => name).filter(name => !isRedone(name, redo)));

  for (const name of redo.filter(each => repeated.has(listedName(each)))) {
    const next = roundName(listedName(name), (roundOf(name) ?? 0) + 1);
    if (kept.has(next)) {
      const message = `Job ${describeKey(key)} can't redo the round ${shown(name)} without the later ones, such as ${shown(next)}.`;
      throw new InvalidOptionError('redo', 'include the later rounds of a repeated signal', name, { message });
    }
  }
}

function checkedNames(names: unknown): string[] {
  if (!Array.isArray(names) || names.length > maxSteps) {
    throw new InvalidOptionError('redo', `be an array of at most ${maxSteps.toLocaleString('en')} step names`, names);
  }

  return [...new Set(Array.from(names, name => checkedStepName('redo', name)))];
}

/** For any other job, the result of `resurrect()` says why nothing has changed. */
async function canBeResurrected(store: Store, key: JobKey): Promise<boolean> {
  const job = await store.get(key);
  return job !== null && isFinished(job.state) && job.state !== 'succeeded';
}

type Stores = Pick<ControlStores, 'jobs'>;

/** The wait in which a job is suspended. */
export interface AwaitedStep {
  readonly name: string;
  readonly kind: Extract<StepKind, 'sleep' | 'signal' | 'batch'>;
  /** When the wait ends at the latest. */
  readonly deadline: Date;
}

/** Returns the wait or the step's retry for which a job is due later; neither if it is only delayed or snoozed. */
export async function suspensionOf(
  stores: Stores,
  job: JobSnapshot,
  now: Micros,
): Promise<{ step?: AwaitedStep; retriedStep?: string }> {
  const steps = job.attemptCount === 0 ? [] : await stores.jobs.steps.historyIfReadable(job);
  const retried = steps.find(({ isFailure, deadline }) => isFailure && deadline !== null && deadline > now);
  const waits = steps
    .filter(({ state, deadline, isFailure }) => state === 'open' && !isFailure && deadline !== null && deadline > now)
    .map(({ name, kind, deadline }) => ({ name, kind, deadline: dateOf(deadline!) }) as AwaitedStep);

  // Several waits are open if `redo` or a deployment has led the handler to another one.
  const step =
    waits.find(({ deadline }) => deadline.getTime() === job.nextRunAt.getTime()) ??
    (retried ? undefined : waits.at(-1));
  return step ? { step } : { ...(retried && { retriedStep: retried.name }) };
}

/** The id of the job that `onCancel` has enqueued for a cancelled workflow, if there is one. */
export async function cancelJobIdOf(stores: Stores, job: JobSnapshot): Promise<string | undefined> {
  const mayHaveOne = job.state === 'cancelled' && job.attemptCount > 0;
  const [row] = mayHaveOne ? await stores.jobs.steps.historyIfReadable(job, cancelRows.enqueued) : [];

  return cancelJobIdIn(row?.value);
}
