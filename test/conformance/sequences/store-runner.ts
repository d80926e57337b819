import { aClaim, anExecutor, buildReport, refOf, sendMail, theExecutor } from '../../../src/conformance/builders.ts';
import type { Subject } from '../../../src/conformance/harness.ts';
import type { JobKey } from '../../../src/core/basics/job-key.ts';
import type { Micros } from '../../../src/core/basics/clock.ts';
import type { Attempt, AttemptRef, Settlement } from '../../../src/core/contracts/attempt.ts';
import type { ClaimRequest, JobStore, ProgressReport, Recovery } from '../../../src/core/contracts/job-store.ts';
import { defineJob } from '../../../src/core/job/define-job.ts';
import { limitOf, type LimitOptions } from '../../../src/core/job/limit.ts';
import { definitionsMetadata } from '../../../src/core/rules/executor-metadata.ts';
import type { AttemptSnapshot, JobDetails, JobSnapshot } from '../../../src/core/job/snapshot.ts';
import { finishedStates } from '../../../src/core/job/states.ts';
import { delayedFrom, withField, type Submission, type SubmissionOptions } from '../../../src/core/job/submission.ts';

/** Each has two keys of its own. Some jobs have none, and a repaired payload may have another. */
function limited(name: string, limit: LimitOptions) {
  const key = (payload: unknown) => (payload === 3 ? null : `${name}:${/[13]$/.test(String(payload))}`);
  return defineJob<unknown>()({ name, onInterrupt: 'hold', limit: { key, ...limit } as LimitOptions<unknown> });
}

export const definitions = {
  mail: defineJob<unknown>()({ name: sendMail.name, onInterrupt: 'hold' }),
  report: defineJob<unknown>()({ name: buildReport.name, version: buildReport.version, onInterrupt: 'hold' }),
  paired: limited('paired', { concurrency: 2 }),
  metered: limited('metered', { rate: { max: 2, per: '3s' } }),
  ordered: limited('ordered', { ordered: true }),
};

/** A submission as plain data. With `isIdGenerated`, `id` is only an alias for the id that the library generates. */
export interface JobRequest extends JobKey {
  readonly type: keyof typeof definitions;
  readonly payload: number;
  readonly isIdGenerated: boolean;
  readonly delayMs: number | null;
  readonly options: Omit<SubmissionOptions, 'scope'> & { readonly uniqueKey?: string };
}

type OperatorAction = 'cancel' | 'runNow' | 'repair' | 'markSucceeded' | 'retry' | 'resurrect' | 'returnFamily';

/** A store call as plain data. Tokens and generated ids are aliases, which are the same for every store. */
export type Operation =
  | { readonly call: 'submit'; readonly jobs: readonly JobRequest[] }
  | {
      readonly call: 'claim';
      readonly types: ReadonlyArray<JobRequest['type']>;
      readonly request: Pick<ClaimRequest, 'limit' | 'queues' | 'maxSuspicion'>;
    }
  | { readonly call: 'progress'; readonly attempts: readonly ProgressReport[] }
  | { readonly call: 'settle'; readonly attempts: readonly Settlement[] }
  | { readonly call: 'release'; readonly attempts: readonly AttemptRef[] }
  | { readonly call: 'recover'; readonly attempts: readonly AttemptRef[]; readonly how: Recovery }
  | { readonly call: 'tryStart' | 'purge' | 'deleteRow'; readonly key: JobKey }
  | { readonly call: 'resolve' }
  | {
      [Call in OperatorAction]: {
        readonly call: Call;
        readonly key: JobKey;
        readonly how: Parameters<Required<JobStore>[Call]>[1];
      };
    }[OperatorAction];

export type StoredJob = JobDetails & { readonly attempts: readonly AttemptSnapshot[] };

interface KnownJob {
  readonly job: StoredJob;
  /** The snapshot when the job was last read. */
  readonly json: string;
  /** The increments that are left out of `job.revision`. */
  readonly touches: number;
}

/** Runs operations on one store, and replaces the tokens and generated ids in everything that it returns with aliases. */
export class StoreRunner {
  /** Every attempt that was started, oldest first. */
  readonly started: AttemptRef[] = [];
  readonly #subject: Subject;
  readonly #aliases = new Map<unknown, string>();
  readonly #originals = new Map<unknown, string>();
  readonly #submissions = new Map<string, Submission>();
  #jobs = new Map<string, KnownJob>();

  constructor(subject: Subject) {
    this.#subject = subject;
  }

  async start(): Promise<void> {
    await this.#subject.store.register(
      anExecutor({ id: theExecutor, metadata: definitionsMetadata(Object.values(definitions)) }),
    );
  }

  /** Returns the store's result, or `{ error, message }` if it threw. */
  async run(operation: Operation, now: Micros): Promise<unknown> {
    this.#subject.clock.set(now);

    try {
      const withOriginals = operation.call === 'submit' ? operation : replaced(operation, this.#originals);
      return replaced(await this.#call(withOriginals, now), this.#aliases);
    } catch (error) {
      const { name, message } = error as Error;
      // If several parents are missing or have `keep: 'nothing'`, the stores differ in which one they report.
      if (parentCountOf(operation) > 1 && ['ParentNotFoundError', 'InvalidSubmissionError'].includes(name)) {
        return { error: 'invalid parent among several' };
      }

      return { error: name, message: message.replaceAll(/[0-9a-f-]{36}/g, id => this.#aliases.get(id) ?? id) };
    }
  }

  /**
   * Returns all jobs with their attempts, newest first. To save two queries per job, details and attempts are read again
   * only if the job's snapshot has changed, the operation names the job, or `rereadsAll` is set.
   */
  async jobsAfter(operation: Operation, rereadsAll: boolean): Promise<StoredJob[]> {
    const listed = await this.#subject.store.list({}, { after: null, limit: 1000 });
    const named = new Set(keysOf(operation).map(labelOf));
    const previous = this.#jobs;
    this.#jobs = new Map();

    for (const { job: snapshot } of listed) {
      const label = labelOf({ scope: snapshot.scope, id: replaced(snapshot.id, this.#aliases) });
      const known = previous.get(label);
      const isCurrent = !rereadsAll && !named.has(label) && known?.json === JSON.stringify(snapshot);
      this.#jobs.set(label, isCurrent ? known : await this.#read(snapshot, operation, known));
    }

    return [...this.#jobs.values()].map(({ job }) => job);
  }

  async #read(snapshot: JobSnapshot, operation: Operation, known: KnownJob | undefined): Promise<KnownJob> {
    const { store } = this.#subject;
    const details = (await store.details(snapshot))!;
    const attempts = await store.attempts(snapshot);
    // Only PostgreSQL increments the revision of a running job that gets a child (`touchParents`), so that isn't counted.
    const isTouchable = known?.job.state === 'running' && parentCountOf(operation) > 0;
    const touches = isTouchable ? details.revision - known.job.revision : (known?.touches ?? 0);
    const job = replaced({ ...details, revision: details.revision - touches, attempts }, this.#aliases);

    return { json: JSON.stringify(snapshot), touches, job };
  }

  async #call(operation: Operation, now: Micros): Promise<unknown> {
    const { store, faults } = this.#subject;

    switch (operation.call) {
      case 'submit': {
        const results = await store.submit(operation.jobs.map(job => this.#submissionFor(job, now)));
        // The revision of an existing job may include increments by `touchParents`; `jobsAfter` compares it without them.
        return results.map(result => (result.created ? result : { ...result, job: { ...result.job, revision: 0 } }));
      }
      case 'claim': {
        const asked = operation.types.map(type => ({ ...definitions[type], limit: limitOf(definitions[type]) }));
        const request = aClaim({ ...operation.request, definitions: asked });
        const { attempts, nextDueAt, isHeldBack } = await store.claim(request);
        attempts.forEach(attempt => this.#remember(attempt));
        // Every time up to now means "claim again at once", and the stores differ in which one they return.
        return { attempts, isHeldBack, nextDueAt: nextDueAt === null ? null : Math.max(nextDueAt, now) };
      }
      case 'tryStart': {
        const attempt = await store.tryStart(operation.key, theExecutor);
        return attempt === null ? null : this.#remember(attempt);
      }
      case 'progress':
        return store.progress(operation.attempts);
      case 'settle':
        return store.settle(operation.attempts);
      case 'release':
        return store.release(operation.attempts);
      case 'recover':
        return store.recover(operation.attempts, operation.how);
      case 'cancel':
        return store.cancel(operation.key, operation.how);
      case 'runNow':
        return store.runNow(operation.key, operation.how);
      case 'repair':
        return store.repair(operation.key, operation.how);
      case 'markSucceeded':
        return store.markSucceeded(operation.key, operation.how);
      case 'retry':
        return store.retry(operation.key, operation.how);
      case 'resurrect':
        return store.resurrect(operation.key, operation.how);
      case 'returnFamily': {
        const { answer, children } = await store.returnFamily(operation.key, operation.how);
        // The contract gives the children no order.
        return { answer, children: replaced([...children], this.#aliases).sort((a, b) => (a.id < b.id ? -1 : 1)) };
      }
      case 'resolve':
        return store.resolve({ limit: 1000 });
      case 'purge':
        return store.purge([operation.key], finishedStates);
      case 'deleteRow':
        return faults!.deleteJob!(operation.key);
    }
  }

  /** A repeated request returns the same object, which is the only way to submit a generated id twice. */
  #submissionFor(request: JobRequest, now: Micros): Submission {
    const json = JSON.stringify(request);
    const submission = this.#submissions.get(json) ?? this.#createSubmission(request, now);
    this.#submissions.set(json, submission);

    return submission;
  }

  #createSubmission({ options: { uniqueKey, ...options }, ...request }: JobRequest, now: Micros): Submission {
    return withField(this.#createWithoutKey({ ...request, options }, now), 'uniqueKey', uniqueKey ?? null);
  }

  #createWithoutKey(request: JobRequest, now: Micros): Submission {
    const { type, payload, scope, id, isIdGenerated, delayMs } = request;
    const options = { ...replaced(request.options, this.#originals), scope };
    if (!isIdGenerated) {
      const notBefore = delayMs === null ? null : new Date(now / 1000 + delayMs);
      return definitions[type].create(payload, { ...options, id, notBefore });
    }

    const submission = definitions[type].create(payload, delayMs === null ? options : { ...options, delay: delayMs });
    this.#addAlias(submission.id, id);
    return delayedFrom(submission, now);
  }

  #remember(attempt: Attempt): Attempt {
    this.#addAlias(attempt.token, `token-${this.started.length + 1}`);
    this.started.push(replaced(refOf(attempt), this.#aliases));

    return attempt;
  }

  #addAlias(original: string, alias: string): void {
    this.#aliases.set(original, alias);
    this.#originals.set(alias, original);
  }
}

export function labelOf({ scope, id }: JobKey): string {
  return `${scope}/${id}`;
}

function parentCountOf(operation: Operation): number {
  return operation.call === 'submit' ? operation.jobs.flatMap(({ options }) => options.after ?? []).length : 0;
}

function keysOf(operation: Operation): readonly JobKey[] {
  if ('key' in operation) return [operation.key];
  if ('attempts' in operation) return operation.attempts;

  return 'jobs' in operation ? operation.jobs : [];
}

/** A deep copy in which every string that is a key of `replacements` is replaced. */
function replaced<T>(value: T, replacements: ReadonlyMap<unknown, string>): T {
  if (typeof value !== 'object' || value === null || value instanceof Date) {
    return (replacements.get(value) ?? value) as T;
  }
  if (Array.isArray(value)) {
    return value.map((item: unknown) => replaced(item, replacements)) as T;
  }

  // An idempotency key contains the id, which each store may have generated.
  const entries = Object.entries(value).filter(([key]) => key !== 'idempotencyKey');
  return Object.fromEntries(entries.map(([key, item]) => [key, replaced(item, replacements)])) as T;
}
