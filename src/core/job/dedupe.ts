import { durationMs, storedDuration, type Duration } from '../basics/duration.ts';
import { InvalidSubmissionError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import { checkKnown } from '../basics/known-options.ts';
import { sha256 } from '../basics/text.ts';
import type { StoredPayload } from './conversions.ts';
import type { Expiry } from './expiry.ts';
import { readStored } from './stored-fields.ts';
import { asSubmission, checkedName } from './option-checks.ts';

/** The `dedupe` option of a submission. */
export interface DedupeOptions {
  /** 1 to 255 characters. The key belongs to the job's scope and definition, across versions, renames and queues. */
  readonly key: string;
  /**
   * `'active'`: while a job with the key is unfinished, a submission returns that job. It may be running already, and
   * then misses your change.
   *
   * `'waiting'`: the job is always inserted, and after the commit it is merged with a job of the key that hasn't
   * started. So a run starts after every commit, and runs of a key don't overlap. A job that is merged into another is
   * deleted, so it can't have `id`, `after` or `signals`, or be a parent.
   * @default 'waiting' with `replace`, otherwise 'active'
   */
  readonly while?: 'active' | 'waiting';
  /**
   * Replaces the waiting job with this one, which keeps its own payload and options. With `delay`, this is a debounce.
   * @default false: the waiting job stays
   */
  readonly replace?: boolean;
  /**
   * With `replace`: the job is due at most this long after the first of the jobs that it replaces was created.
   * @default no limit, so steady changes postpone a job with `delay` indefinitely
   */
  readonly maxDelay?: Duration;
}

/** The `dedupe` option of a job, with its defaults applied. */
export interface Dedupe {
  readonly key: string;
  readonly while: 'active' | 'waiting';
  readonly replace: boolean;
  readonly maxDelayMs: number | null;
  /** The former name that the key belongs to. Absent unless the job's definition was renamed with `from`. */
  readonly name?: string;
}

/** A `dedupe` key with the scope and definition name that it belongs to. */
export interface DedupeKey {
  readonly scope: string;
  readonly name: string;
  readonly key: string;
}

/** What a definition contributes to the `dedupe` of its submissions. */
export interface DefinedDedupe {
  readonly name: string;
  readonly keyName?: string;
  readonly hasSignals?: boolean;
  readonly expiry?: Expiry | undefined;
  /** Whether the definition can run a stored job. */
  readonly accepts?: (stored: StoredPayload) => boolean;
}

/** A registered symbol, so that the ESM and CommonJS copies of this package share it. */
const definedField = Symbol.for('mikro-orm-jobs.dedupe.defined');

/** The definition's part of a submission's `dedupe`, which is neither stored nor shown. */
export function definedOf(dedupe: Dedupe | undefined): DefinedDedupe | undefined {
  return (dedupe as { readonly [definedField]?: DefinedDedupe } | undefined)?.[definedField];
}

/** @throws InvalidSubmissionError if the option is invalid, or can't be combined with another one of the submission */
export function checkedDedupe(
  options: DedupeOptions,
  { after }: { readonly after: readonly string[] },
  hasExplicitId: boolean,
  defined: DefinedDedupe,
): Dedupe {
  const { name, keyName = name, hasSignals, expiry } = defined;
  const dedupe = resolveDedupe(options, keyName === name ? undefined : keyName);
  if (dedupe.while === 'waiting' && (hasExplicitId || after.length > 0)) {
    throw new InvalidSubmissionError(hasExplicitId ? 'id' : 'after', `be omitted with ${whyMergeable}`);
  }
  if (dedupe.while === 'waiting' && hasSignals) {
    const rule =
      "have neither `while: 'waiting'` nor `replace` for a job with `signals`, because a merge would lose them";
    throw new InvalidSubmissionError('dedupe', rule);
  }
  if (dedupe.while === 'waiting' && expiry) {
    const rule =
      "have neither `while: 'waiting'` nor `replace` for a job with `expiresAfter`, because a merge can give a new change an old due time";
    throw new InvalidSubmissionError('dedupe', rule);
  }

  return Object.freeze(Object.defineProperty({ ...dedupe }, definedField, { value: defined }));
}

const whyMergeable = "`dedupe.while: 'waiting'` or `dedupe.replace`, because a merge may delete the job";

function resolveDedupe(options: DedupeOptions, name: string | undefined): Dedupe {
  asSubmission('dedupe', () => checkKnown(options, ['key', 'while', 'replace', 'maxDelay'], 'dedupe.'));
  const key = checkedName('dedupe.key', options.key);
  const { replace = false, while: mode = replace ? 'waiting' : 'active', maxDelay } = options;

  if (typeof replace !== 'boolean') {
    throw new InvalidSubmissionError('dedupe.replace', 'be a boolean', { got: replace });
  }
  if (mode !== 'active' && mode !== 'waiting') {
    throw new InvalidSubmissionError('dedupe.while', `be 'active' or 'waiting'`, { got: mode });
  }
  if (replace && mode === 'active') {
    throw new InvalidSubmissionError('dedupe.while', "be 'waiting' or omitted when `dedupe.replace` is set");
  }
  if (maxDelay !== undefined && !replace) {
    throw new InvalidSubmissionError('dedupe.maxDelay', 'be omitted unless `dedupe.replace` is set');
  }

  const maxDelayMs =
    maxDelay === undefined ? null : asSubmission('dedupe.maxDelay', () => durationMs(maxDelay, 'dedupe.maxDelay'));
  return Object.freeze({
    key,
    while: mode,
    replace,
    maxDelayMs,
    ...(name !== undefined && { name: checkedName('name', name) }),
  });
}

/** Whether a job is inserted as `awaiting` and then merged with the other jobs of its key, which may delete it. */
export function isMergeable({ dedupe }: { readonly dedupe?: Dedupe | undefined }): boolean {
  return dedupe?.while === 'waiting';
}

/** Whether a job waits to be merged, or for the job that holds its `dedupe` key. */
export function awaitsKey(job: { readonly state: string; readonly dedupe?: Dedupe | undefined }): boolean {
  return job.state === 'awaiting' && isMergeable(job);
}

/** Checks the parents that are given as submissions or snapshots. The store checks those that are given by id. */
export function refuseMergeableParents(parents: ReadonlyArray<JobKey & { readonly dedupe?: Dedupe }>): void {
  const parent = parents.find(isMergeable);
  if (parent !== undefined) {
    throw parentMayBeMerged(parent.id);
  }
}

export function parentMayBeMerged(parentId: string): InvalidSubmissionError {
  return new InvalidSubmissionError('after', `name jobs that are kept; "${parentId}" has ${whyMergeable}`);
}

/** Shares the column `unique_hash` with `uniqueHash`, whose input starts with a digit, so the two never collide. */
export function dedupeHash({ scope, name, key }: DedupeKey): string {
  return sha256(`dedupe:${scope.length}:${scope}${name.length}:${name}${key.length}:${key}`);
}

type DedupedJob = Omit<DedupeKey, 'key'> & { readonly dedupe?: Dedupe | undefined };

/** Null if the job has no `dedupe` option. */
export function dedupeHashOf(job: DedupedJob): string | null {
  return job.dedupe === undefined ? null : dedupeHash(dedupeKeyOf(job));
}

/** The key of a job that has the `dedupe` option. */
export function dedupeKeyOf({ scope, name, dedupe }: DedupedJob): DedupeKey {
  return { scope, name: dedupe!.name ?? name, key: dedupe!.key };
}

/** Parses the column `dedupe`. Returns undefined if it is null or a manual edit has made it unreadable. */
export function storedDedupeOf(text: unknown): Dedupe | undefined {
  return readStored(text, parseDedupe) ?? undefined;
}

function parseDedupe(value: unknown): Dedupe {
  const { key, while: mode, replace, maxDelayMs, name } = value as Dedupe;
  const maxDelay = maxDelayMs !== null && { maxDelay: storedDuration(maxDelayMs) };

  return resolveDedupe({ key, while: mode, replace, ...maxDelay }, name);
}
