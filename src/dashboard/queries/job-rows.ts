import type { JobSnapshot } from '../../index.ts';
import type { Context } from '../pages/page.ts';
import type { DisplayedJob } from '../../admin/operator/redaction/displayed-job.ts';

/** What a row of the job list shows beyond the job's snapshot. */
export interface RowFacts {
  /** The signal that the job waits for. */
  readonly signal?: string;
  /** See `withErrorLines()`. */
  readonly errorLine?: string;
}

export async function withRowFacts<Job extends JobSnapshot>(
  context: Context,
  jobs: readonly Job[],
): Promise<Array<Job & RowFacts>> {
  const rows = [];
  for (const job of jobs) {
    rows.push({ ...job, signal: await awaitedSignal(context, job) });
  }

  return rows;
}

/** A subject is usually built from the payload, so masking it takes the payload. */
export async function displayedSubject(
  context: Context,
  job: JobSnapshot,
  load: () => Promise<DisplayedJob | null>,
): Promise<string | undefined> {
  const { redact } = context.options;
  if (job.subject === undefined || redact === 'none') {
    return job.subject;
  }

  return cached(payloadOwner(context), cacheKey('subject', job), async () => (await load())?.subject);
}

/** Whether `displayedSubject()` would load the job. */
export function subjectNeedsPayload(context: Context, job: JobSnapshot): boolean {
  const isCached = caches.get(payloadOwner(context))?.has(cacheKey('subject', job));
  return job.subject !== undefined && context.options.redact !== 'none' && !isCached;
}

/** A `redact` function may depend on the current user, so its answers aren't shared between requests. */
export function payloadOwner(context: Context): object {
  return typeof context.options.redact === 'function' ? context : context.options;
}

/** Omits the name's suffix, which may be a secret of the payload. */
async function awaitedSignal({ authorized, options, now }: Context, job: JobSnapshot): Promise<string | undefined> {
  // A wait refunds its attempt by raising `attemptLimit`, which a delay or an ordinary retry doesn't.
  if (job.state !== 'queued' || job.nextRunAt <= now || job.attemptLimit <= job.maxAttempts) {
    return undefined;
  }

  return cached(options, cacheKey('signal', job), async () => {
    const why = await authorized.in(job.scope).whyWaiting(job.id);
    return why.reason === 'due_later' && why.step?.kind === 'signal' ? why.step.name.split(':')[0] : undefined;
  });
}

const maxCached = 2000;
const caches = new WeakMap<object, Map<string, string | undefined>>();

/** Reads a fact once per key, such as a revision of a job, because an open list refreshes every few seconds. */
export async function cached(
  owner: object,
  key: string,
  read: () => Promise<string | undefined>,
): Promise<string | undefined> {
  const cache = caches.get(owner) ?? new Map<string, string | undefined>();
  caches.set(owner, cache);
  const value = cache.has(key) ? cache.get(key) : await read();

  cache.set(key, value);
  if (cache.size > maxCached) {
    cache.delete(cache.keys().next().value!);
  }
  return value;
}

export function cacheKey(fact: string, { scope, id, createdAt, revision }: JobSnapshot): string {
  return JSON.stringify([fact, scope, id, createdAt, revision]);
}
