import { parseIsoTimestamp } from '../../core/input/parse-time.ts';
import { failureReasons, type JobFilter, type JobKey, type JobOrder, type JobState } from '../../index.ts';
import { allowedFilter } from '../../admin/operator/shown/shown-to.ts';
import type { Query } from '../links.ts';
import type { ListFilter } from '../../admin/operator/queries/list-filter.ts';
import type { Context } from '../pages/page.ts';
import { unquoted } from '../search/quoting.ts';
import { BadRequestError, invalidValue } from '../http/http-errors.ts';
import { typedTime } from '../typed-times.ts';

interface JobView {
  readonly label: string;
  /** A sentence shown below the tabs, if `label` alone doesn't say which jobs the view lists. */
  readonly about?: string;
  /** Undefined: all states. */
  readonly states?: readonly JobState[];
  /** Restricts the view to jobs that aren't due yet, and that have or haven't failed. */
  readonly later?: Pick<ListFilter, 'hasFailed' | 'waitsForSignal'>;
  readonly order: Exclude<JobOrder, 'oldest'>;
}

/** The views of the job list, in tab order. */
export const jobViews = {
  all: { label: 'All', order: 'created' },
  waiting: {
    label: 'Queued',
    states: ['queued'],
    order: 'due',
    about: 'Jobs that are due and waiting for an executor, followed by the scheduled and retrying jobs.',
  },
  scheduled: {
    label: 'Scheduled',
    states: ['queued'],
    later: { hasFailed: false },
    order: 'due',
    about: 'Queued jobs that are due later and haven’t failed.',
  },
  retrying: {
    label: 'Retrying',
    states: ['queued'],
    later: { hasFailed: true },
    order: 'due',
    about: 'Queued jobs that have failed, and whose next attempt isn’t due yet.',
  },
  signals: {
    label: 'Signals',
    states: ['queued'],
    later: { waitsForSignal: true },
    order: 'due',
    about: 'Scheduled jobs that are waiting for a signal, by their deadline.',
  },
  running: { label: 'Running', states: ['running'], order: 'created' },
  awaiting: {
    label: 'Awaiting',
    states: ['awaiting'],
    order: 'created',
    about: 'Jobs that are waiting for their parent jobs, or for a job with the same dedupe key.',
  },
  succeeded: { label: 'Succeeded', states: ['succeeded'], order: 'ended' },
  failed: { label: 'Failed', states: ['failed'], order: 'ended' },
  interrupted: {
    label: 'Interrupted',
    states: ['interrupted'],
    order: 'ended',
    about: 'Jobs whose process stopped while they were running. Their work may have been completed.',
  },
  cancelled: { label: 'Cancelled', states: ['cancelled'], order: 'ended' },
} as const satisfies Readonly<Record<string, JobView>>;

export type JobViewName = keyof typeof jobViews;

/** The query parameters that filter jobs. Bulk actions accept the same ones. */
export const listFields = [
  'view', 'scope', 'unscoped', 'queue', 'name', 'reason', 'recurring', 'batch', 'subject', 'label', 'text', 'within', 'from', 'before', 'group',
] as const; // prettier-ignore
export type ListField = (typeof listFields)[number];

/** The query parameters that a link to the first page of a list removes. */
export const firstPageParams = { cursor: null, since: null, told: null } as const;

/** The time ranges that the `within` parameter accepts. */
export const periods: Readonly<Record<string, { readonly label: string; readonly ms: number }>> = {
  '1h': { label: 'Last hour', ms: 3_600_000 },
  '12h': { label: 'Last 12 hours', ms: 43_200_000 },
  '24h': { label: 'Last 24 hours', ms: 86_400_000 },
  '7d': { label: 'Last 7 days', ms: 604_800_000 },
};

/** The job list that a URL selects. */
export interface JobList {
  readonly name: JobViewName;
  readonly view: JobView;
  /** Null: all scopes. */
  readonly scope: string | null;
  readonly filter: ListFilter;
}

/** @throws BadRequestError for an invalid filter, because ignoring it would make a bulk action change more jobs */
export function jobListOf({ query, access, now }: Context): JobList {
  const param = (field: ListField) => query.get(field)?.trim() || undefined;
  const name = oneOf('view', Object.keys(jobViews) as JobViewName[], param('view') ?? 'all');
  const view: JobView = jobViews[name];
  const [queue, definition, reason, text, recurringId, batchOf, group] = (
    ['queue', 'name', 'reason', 'text', 'recurring', 'batch', 'group'] as const
  ).map(param);
  if (group !== undefined && (definition ?? reason ?? param('before')) !== undefined) {
    throw new BadRequestError(
      'The group filter can’t be combined with the name, reason or before filter. Remove one of them.',
    );
  }

  return {
    name,
    view,
    scope: scopeIn({ query, access }),
    filter: allowedFilter(access, {
      ...(view.states !== undefined && { states: view.states }),
      ...(view.later !== undefined && { dueAfter: now, ...view.later }),
      ...(queue !== undefined && { queues: [queue] }),
      ...(definition !== undefined && { names: [definition] }),
      ...(reason !== undefined && { reasons: [oneOf('reason', failureReasons, reason)] }),
      ...(recurringId !== undefined && { recurringId }),
      ...(batchOf !== undefined && { batchOf }),
      ...(text !== undefined && { text, textIn: searchFields(text) }),
      ...(group !== undefined && { group }),
      ...subjectFilter(query),
      ...metadataFilter(param('label')),
      ...periodFilter(view.order, { query, now }),
    }),
  };
}

/**
 * The selected scope, or null for all. An empty `scope` field means all, so the scope `''` (jobs without a scope) is
 * selected by the `unscoped` field.
 */
export function scopeIn({ query, access }: Pick<Context, 'query' | 'access'>): string | null {
  if (access.scopes !== 'all') {
    return query.get('scope') ?? access.scopes[0]!;
  }

  return query.get('scope')?.trim() || (query.get('unscoped') ? '' : null);
}

/** The query parameters that encode a scope for `scopeIn()`. */
export function scopeFields(scope: string | null): { readonly scope: string | null; readonly unscoped: string | null } {
  return { scope, unscoped: scope === '' ? 'yes' : null };
}

/** The list of the members of a job's batches. */
export function membersQuery({ scope, id }: JobKey): Query {
  return { page: 'jobs', ...scopeFields(scope), batch: id };
}

/** The preview of a bulk action that cancels the members of a job's batches. */
export function cancelMembersQuery(owner: JobKey): Query {
  return { ...membersQuery(owner), page: 'bulk', do: 'bulk-cancel' };
}

/**
 * The job fields that a text search covers. A search for a number skips the jobs' errors: stack traces are full of
 * numbers, and 77 likely means an order id.
 */
function searchFields(text: string): NonNullable<JobFilter['textIn']> {
  return ['id', 'uniqueKey', 'metadata', ...(/^\d+$/.test(text) ? [] : (['error'] as const)), 'payload'];
}

export function subjectFilter(query: URLSearchParams): Pick<ListFilter, 'subject'> {
  const typed = query.get('subject')?.trim();
  return typed ? { subject: unquoted(typed) } : {};
}

function metadataFilter(text: string | undefined): Pick<JobFilter, 'metadata'> {
  if (text === undefined) {
    return {};
  }

  const [, key, value] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (key === undefined) {
    throw invalidValue('metadata filter', text, 'Use key=value, such as orderId=77.');
  }
  return { metadata: { [key.trim()]: value!.trim() } };
}

/** Applies the time range to the finish time in views that are sorted by it, otherwise to the creation time. */
function periodFilter(order: JobOrder, context: Pick<Context, 'query' | 'now'>): Partial<JobFilter> {
  const within = context.query.get('within')?.trim() || undefined;
  const [start, typed] = [periodStart(within, context.now), timeIn(context, 'from')];
  const from = start === undefined || (typed !== undefined && typed > start) ? typed : start;
  const before = timeIn(context, 'before');
  const [first, last] =
    order === 'ended' ? (['finishedFrom', 'finishedBefore'] as const) : (['createdFrom', 'createdBefore'] as const);

  return { ...(from !== undefined && { [first]: from }), ...(before !== undefined && { [last]: before }) };
}

/** @throws BadRequestError */
export function periodStart(period: string | undefined, now: Date): Date | undefined {
  return period === undefined
    ? undefined
    : new Date(now.getTime() - periods[oneOf('time range', Object.keys(periods), period)]!.ms);
}

/** @throws BadRequestError */
export function timeIn(context: Pick<Context, 'query' | 'now'>, field: 'from' | 'before'): Date | undefined {
  const text = context.query.get(field);
  return text?.trim() ? typedTime(context, text).at : undefined;
}

/**
 * Parses a time that the dashboard has written into a form or a link.
 *
 * @throws BadRequestError unless the text is an ISO 8601 date or timestamp
 */
export function parseTimestamp(text: string | undefined): Date | undefined {
  if (text === undefined) {
    return undefined;
  }

  const at = parseIsoTimestamp(text);
  if (at === null) {
    throw invalidValue('time', text, 'Use ISO 8601, such as 2026-12-24 or 2026-12-24T14:00Z.');
  }
  return at;
}

function oneOf<T extends string>(what: string, known: readonly T[], text: string): T {
  if (!known.includes(text as T)) {
    throw invalidValue(what, text, `Use one of: ${known.join(', ')}.`);
  }
  return text as T;
}
