import type { JobBatching } from '../../../core/attempts/batch-handler.ts';
import type { Clock } from '../../../core/basics/clock.ts';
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
import type { Member } from './member.ts';
import { SharedTransaction } from './shared-transaction.ts';
import { Turns, type Turn, type TurnsParts } from './turns.ts';

export interface BatchRunnerParts<Em> extends BatchRulesParts<Em>, Omit<TurnsParts, 'environment'> {
  readonly store: Pick<JobStore, 'progress'>;
  readonly clock: Clock;
}

interface Batch<Em> extends Turn<Member<Em>> {
  readonly group: Group | null;
  bytes: number;
}

/**
 * Implements `transactionalBatch()` for one executor. Each job is an ordinary attempt, whose handler waits here for a
 * shared transaction, and after a failed one for its own. Its timeout doesn't run meanwhile.
 */
export class BatchRunner<Em> {
  readonly rules: BatchRules<Em>;
  readonly turns: Turns;
  readonly #parts: BatchRunnerParts<Em>;
  readonly #snooze: (run: RunningAttempt, error: SnoozeError) => void;
  /** The batches that have room and haven't started, by the key of their group. */
  readonly #open = new Map<string, Set<Batch<Em>>>();

  /** @param snooze stores that outcome for an attempt, whatever its handler does afterwards */
  constructor(parts: BatchRunnerParts<Em>, snooze: (run: RunningAttempt, error: SnoozeError) => void) {
    this.#parts = parts;
    this.#snooze = snooze;
    this.rules = new BatchRules(parts);
    this.turns = new Turns(parts);
  }

  /** Resolves with the job's result once its success is committed. Rejects like `job.transactional()`. */
  run(job: BatchedJob<unknown>, parts: JobParts<unknown, Em>, batching: JobBatching): Promise<unknown> {
    const { run, completion } = parts;
    const { definition } = this.#parts.handlers.of(run.attempt);
    const baggage = this.#parts.telemetry?.baggage?.() ?? null;
    const member: Member<Em> = {
      run,
      job,
      parts,
      definition,
      batching,
      baggage,
      sharedPayload: null,
      resume: () => {},
    };

    return completion.completeBy(() => {
      const slot = this.#parts.sharedSlots.of(run.attempt);
      const group = this.rules.groupOf(member);
      const result = group === null && slot === undefined ? this.#commitAlone(member) : this.#join(member, group);
      if (slot?.arriving.delete(run.attempt) && slot.arriving.size === 0) this.turns.dispatch();

      return result;
    });
  }

  #join(member: Member<Em>, group: Group | null): Promise<unknown> {
    const waiting = this.#wait(member);
    if (this.#endIfAborted(member)) {
      return waiting;
    }

    const bytes = Buffer.byteLength(member.run.attempt.payload);
    const batch = (group && this.#openBatchFor(member, group, bytes)) ?? this.#newBatch(group);
    batch.bytes += bytes;
    if (batch.members.push(member) === member.batching.size) this.#close(batch);
    member.run.onAbort = () => this.#remove(batch, each => each === member && this.#endIfAborted(member));

    return waiting;
  }

  #wait(member: Member<Em>): Promise<unknown> {
    member.run.pauseTimeout();

    return new Promise<() => unknown>(resolve => (member.resume = resolve)).then(next => {
      member.run.resumeTimeout(this.#parts.clock.now());
      return next();
    });
  }

  #openBatchFor({ batching }: Member<Em>, { key, tenant }: Group, bytes: number): Batch<Em> | undefined {
    for (const batch of this.#open.get(key) ?? []) {
      const fits = batch.members[0]!.batching === batching && batch.bytes + bytes <= maxBatchBytes;
      if (fits && this.#parts.environment.isSameTenant(batch.group!.tenant, tenant)) return batch;
    }
    return undefined;
  }

  #newBatch(group: Group | null): Batch<Em> {
    const batch: Batch<Em> = {
      group,
      members: [],
      bytes: 0,
      hasRoom: group !== null,
      start: end => this.#start(batch, end),
      postpone: () => this.#remove(batch, member => this.#postpone(member)),
    };
    if (group !== null) this.#open.set(group.key, (this.#open.get(group.key) ?? new Set<Batch<Em>>()).add(batch));
    this.turns.add(batch);

    return batch;
  }

  #remove(batch: Batch<Em>, leaves: (member: Member<Em>) => boolean): void {
    batch.members.splice(0, Infinity, ...batch.members.filter(member => !leaves(member)));
    if (batch.members.length === 0) this.#close(batch);
  }

  #close(batch: Batch<Em>): void {
    const open = batch.group && this.#open.get(batch.group.key);
    if (open?.delete(batch) && open.size === 0) this.#open.delete(batch.group!.key);
    batch.hasRoom = false;
  }

  #start(batch: Batch<Em>, end: () => void): void {
    const { members } = batch;
    const first = members[0]!;
    this.#close(batch);
    if (members.length === 1) {
      first.run.onAbort = null;
      return first.resume(() => this.#runAlone(first, end));
    }

    const transaction = new SharedTransaction(members, this.#parts);
    for (const member of members) {
      member.run.onAbort = reason => {
        if (reason.why === 'lost') transaction.abandon(reason);
        else if (reason.why !== 'stopped') transaction.abort(reason);
        else if (!member.run.isSettling && this.#postpone(member)) transaction.abandon(reason);
      };
    }
    first.resume(() => {
      const waiting = this.#wait(first);
      void this.#runShared(batch, transaction).finally(end);
      return waiting;
    });
  }

  async #runShared({ members, group }: Batch<Em>, transaction: SharedTransaction<Em>): Promise<void> {
    const startedAt = this.#parts.clock.now();
    members.forEach(({ run }) => run.stepped(startedAt));

    try {
      const results = await transaction.commit(group!.tenant);
      members.forEach((member, index) => this.#end(member, () => results[index]));
    } catch (error) {
      const { name, version } = members[0]!.definition;
      this.#parts.logger.warn(
        { event: 'batch_split', name, version, size: members.length, error: loggableError(error) },
        'a transaction that several jobs shared has failed; no failure is counted, and each job runs alone',
      );

      for (const member of members) {
        const isLeft = !transaction.mayHaveCommitted || (await this.#isUncommitted(member.run));
        if (isLeft) member.resume(() => this.#join(member, null));
        else this.#end(member, () => Promise.reject(error as Error));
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

  #runAlone(member: Member<Em>, end: () => void): Promise<unknown> {
    const timer = setInterval(() => this.turns.postponeBehind(member.run), member.batching.splitAfterMs).unref();
    // The transaction of an abandoned handler may never settle.
    member.run.onRemoved = () => {
      clearInterval(timer);
      end();
    };

    return this.#commitAlone(member).finally(member.run.onRemoved);
  }

  #commitAlone(member: Member<Em>): Promise<unknown> {
    const { job, parts, batching, definition } = member;

    return parts.completion.commit(parts.lazy.em, async em => {
      const jobs = Object.freeze([batchedJob(member, job.payload, job.signal)]);
      return resultsOf(await batching.work(em, jobs), 1, definition)[0];
    });
  }

  #endIfAborted(member: Member<Em>): boolean {
    const reason = member.run.abortOfTransaction;
    if (reason === undefined) {
      return member.run.wasAborted('stopped') && this.#postpone(member);
    }

    this.#end(member, () => Promise.reject(reason));
    return true;
  }

  /** @returns false for the job of a wrapped handler, which may have had effects that must not be repeated */
  #postpone(member: Member<Em>): boolean {
    const { run } = member;
    if (this.#parts.sharedSlots.of(run.attempt) === undefined) {
      return false;
    }

    const error = new SnoozeError(0);
    if (!run.isOver) runDetached(() => this.#snooze(run, error));
    this.#end(member, () => Promise.reject(error));
    return true;
  }

  #end(member: Member<Em>, ending: () => unknown): void {
    member.run.onAbort = null;
    member.resume(ending);
  }
}
