import { awaitHandler } from '../../../core/attempts/await-work.ts';
import type { JobBatching } from '../../../core/attempts/batch-handler.ts';
import type { AttemptAbortedError } from '../../../core/attempts/handler.ts';
import { loggableError } from '../../../core/basics/error-text.ts';
import { SnoozeError } from '../../../core/basics/handler-errors.ts';
import type { JobStore } from '../../../core/contracts/job-store.ts';
import { maxBatchBytes } from '../../../core/job/batching.ts';
import { runDetached } from '../../../core/loops/async-context.ts';
import { Backoff, sleep } from '../../../core/loops/waiting.ts';
import type { RunningAttempt } from '../running-attempt.ts';
import type { JobParts } from '../running-job.ts';
import { BatchRules, type BatchRulesParts, type Group } from './batch-rules.ts';
import { batchedJob, resultsOf, type BatchedJob } from './batched-job.ts';
import { MemberStateMachine, type Batch, type TrackedMember } from './member-state.ts';
import type { Member } from './member.ts';
import { SharedTransaction } from './shared-transaction.ts';
import { Turns, type TurnsParts } from './turns.ts';

export interface JobBatchRunnerParts<Em> extends BatchRulesParts<Em>, Omit<TurnsParts, 'environment'> {
  readonly store: Pick<JobStore, 'progress'>;
}

/**
 * Implements `transactionalBatch()` for one executor. Each job is an ordinary attempt, whose handler waits here for a
 * shared transaction, and after a failed one for its own. Its timeout doesn't run meanwhile.
 */
export class JobBatchRunner<Em> {
  readonly rules: BatchRules<Em>;
  readonly turns: Turns<Batch<Em>>;
  readonly #parts: JobBatchRunnerParts<Em>;
  readonly #snooze: (run: RunningAttempt, error: SnoozeError) => void;
  /** The batches that have room and haven't started, by the key of their group. */
  readonly #open = new Map<string, Set<Batch<Em>>>();

  /** @param snooze stores that outcome for an attempt, whatever its handler does afterwards */
  constructor(parts: JobBatchRunnerParts<Em>, snooze: (run: RunningAttempt, error: SnoozeError) => void) {
    this.#parts = parts;
    this.#snooze = snooze;
    this.rules = new BatchRules(parts);
    this.turns = new Turns<Batch<Em>>(parts, {
      start: batch => this.#start(batch),
      postpone: batch => this.#remove(batch, member => this.#postpone(member)),
    });
  }

  /** Resolves with the job's result once its success is committed. Rejects like `job.transactional()`. */
  run(job: BatchedJob<unknown>, parts: JobParts<unknown, Em>, batching: JobBatching): Promise<unknown> {
    const { run, completion } = parts;
    const { definition } = this.#parts.handlers.of(run.attempt);
    const baggage = this.#parts.telemetry?.baggage?.() ?? null;
    const member: Member<Em> = { run, job, parts, definition, batching, baggage, sharedPayload: null };

    return completion.completeBy(() => {
      const slot = this.#parts.sharedSlots.of(run.attempt);
      const group = this.rules.groupOf(member);
      const result = group === null && slot === undefined ? this.#commitAlone(member) : this.#follow(member, group);
      if (slot?.arriving.delete(run.attempt) && slot.arriving.size === 0) this.turns.dispatch();

      return result;
    });
  }

  /** Acts on each state of a member, in the async context of its handler. */
  async #follow(given: Member<Em>, group: Group | null): Promise<unknown> {
    const member: TrackedMember<Em> = { ...given, state: new MemberStateMachine() };
    member.run.onAbort = reason => this.#onAbort(member, reason);
    this.#join(member, group);

    for (;;) {
      member.run.pauseTimeout();
      const state = await member.state.whenActive();
      member.run.resumeTimeout(this.#parts.clock.now());

      switch (state.kind) {
        case 'joining':
          this.#join(member, null);
          break;
        case 'leading':
          member.state.moveTo({ kind: 'sharing', transaction: state.transaction });
          void this.#runShared(state.batch, state.transaction).finally(() => this.turns.end(state.batch));
          break;
        case 'alone':
          return this.#runAlone(member, state.batch);
        case 'succeeded':
          return state.result;
        case 'failed':
          throw state.error;
      }
    }
  }

  #onAbort(member: TrackedMember<Em>, reason: AttemptAbortedError): void {
    const state = member.state.current;
    if (state.kind === 'queued') {
      this.#remove(state.batch, each => each === member && this.#failIfAborted(member));
    } else if (state.kind === 'leading' || state.kind === 'sharing') {
      if (reason.why === 'lost') state.transaction.abandon(reason);
      else if (reason.why !== 'stopped') state.transaction.abort(reason);
      else if (!member.run.isSettling && this.#postpone(member)) state.transaction.abandon(reason);
    }
  }

  #join(member: TrackedMember<Em>, group: Group | null): void {
    if (this.#failIfAborted(member)) return;

    const bytes = Buffer.byteLength(member.run.attempt.payload);
    const batch = (group && this.#openBatchFor(member, group, bytes)) ?? this.#newBatch(group);
    batch.bytes += bytes;
    if (batch.members.push(member) >= this.rules.maxMembersFor(member)) this.#close(batch);
    member.state.moveTo({ kind: 'queued', batch });
  }

  #openBatchFor({ batching }: Member<Em>, { key, tenant }: Group, bytes: number): Batch<Em> | undefined {
    for (const batch of this.#open.get(key) ?? []) {
      const fits = batch.members[0]!.batching === batching && batch.bytes + bytes <= maxBatchBytes;
      if (fits && this.#parts.environment.isSameTenant(batch.group!.tenant, tenant)) return batch;
    }
    return undefined;
  }

  #newBatch(group: Group | null): Batch<Em> {
    const batch: Batch<Em> = { group, members: [], bytes: 0, hasRoom: group !== null };
    if (group !== null) this.#open.set(group.key, (this.#open.get(group.key) ?? new Set<Batch<Em>>()).add(batch));
    this.turns.add(batch);

    return batch;
  }

  #remove(batch: Batch<Em>, leaves: (member: TrackedMember<Em>) => boolean): void {
    batch.members.splice(0, Infinity, ...batch.members.filter(member => !leaves(member)));
    if (batch.members.length === 0) this.#close(batch);
  }

  #close(batch: Batch<Em>): void {
    const open = batch.group && this.#open.get(batch.group.key);
    if (open?.delete(batch) && open.size === 0) this.#open.delete(batch.group!.key);
    batch.hasRoom = false;
  }

  #start(batch: Batch<Em>): void {
    const [first, ...others] = batch.members;
    if (others.length === 0 && batch.hasRoom) this.rules.warnIfAllDiffer(first!, this.#open.get(batch.group!.key)!);
    this.#close(batch);
    if (others.length === 0) return first!.state.moveTo({ kind: 'alone', batch });

    const transaction = new SharedTransaction(batch.members, this.#parts);
    first!.state.moveTo({ kind: 'leading', batch, transaction });
    others.forEach(({ state }) => state.moveTo({ kind: 'sharing', transaction }));
  }

  async #runShared({ members, group }: Batch<Em>, transaction: SharedTransaction<Em>): Promise<void> {
    const startedAt = this.#parts.clock.now();
    members.forEach(({ run }) => run.stepped(startedAt));

    try {
      const results = await transaction.commit(group!.tenant);
      this.rules.committed(members[0]!, members.length, startedAt);
      members.forEach(({ state }, index) => state.moveTo({ kind: 'succeeded', result: results[index] }));
    } catch (error) {
      const { name, version } = members[0]!.definition;
      this.rules.split(members[0]!, {
        members: members.length,
        startedAt,
        error,
        hasTimedOut: transaction.hasTimedOut,
      });
      const nextSize = this.rules.maxMembersFor(members[0]!);
      this.#parts.logger.warn(
        { event: 'batch_split', name, version, size: members.length, nextSize, error: loggableError(error) },
        'a transaction that several jobs shared has failed; no failure is counted, and each job runs alone',
      );

      for (const { run, state } of members) {
        const isLeft = !transaction.mayHaveCommitted || (await this.#isUncommitted(run));
        state.moveTo(isLeft ? { kind: 'joining' } : { kind: 'failed', error });
      }
    }
  }

  /**
   * Finds out whether a commit that reported an error has left the job running. The store accepts a repeated success,
   * so fencing alone would let the effect happen twice. Only a write proves it: a commit in flight still locks the job.
   */
  async #isUncommitted(run: RunningAttempt): Promise<boolean> {
    for (const backoff = new Backoff(50, 1000); !run.signal.aborted; await sleep(backoff.next(), run.signal)) {
      const report = { ...run.ref, ...(run.progress.current ?? { value: 0, message: null }) };
      // The executor's loops report an outage.
      const [answer] = await this.#parts.store.progress([report]).catch(() => []);
      if (answer !== undefined && (answer.written || answer.status !== 'active')) return answer.status !== 'ended';
    }
    return false;
  }

  #runAlone(member: Member<Em>, batch: Batch<Em>): Promise<unknown> {
    const timer = setInterval(() => this.turns.postponeBehind(member.run), member.batching.splitAfterMs).unref();
    const endTurn = () => {
      clearInterval(timer);
      this.turns.end(batch);
    };
    // The transaction of an abandoned handler may never settle.
    member.run.onRemoved = endTurn;

    return this.#commitAlone(member).finally(endTurn);
  }

  #commitAlone(member: Member<Em>): Promise<unknown> {
    const { job, parts, batching, definition } = member;

    return parts.completion.commit(parts.lazy.em, async em => {
      const jobs = Object.freeze([batchedJob(member, job.payload, job.signal)]);
      return resultsOf(await awaitHandler(batching.work(em, jobs), member.run), 1, definition)[0];
    });
  }

  #failIfAborted(member: TrackedMember<Em>): boolean {
    const reason = member.run.abortOfTransaction;
    if (reason === undefined) {
      return member.run.wasAborted('stopped') && this.#postpone(member);
    }

    member.state.moveTo({ kind: 'failed', error: reason });
    return true;
  }

  /** @returns false for the job of a wrapped handler, which may have had effects that must not be repeated */
  #postpone({ run, state }: TrackedMember<Em>): boolean {
    if (this.#parts.sharedSlots.of(run.attempt) === undefined) {
      return false;
    }

    const error = new SnoozeError(0);
    if (!run.isOver) runDetached(() => this.#snooze(run, error));
    state.moveTo({ kind: 'failed', error });
    return true;
  }
}
