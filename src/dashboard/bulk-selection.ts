import { activeStates, finishedStates, type JobKey, type JobPage, type JobState } from '../index.ts';
import { jobListOf, type JobList } from './job-list.ts';
import type { ListFilter } from './list-filter.ts';
import type { Context } from './pages/page.ts';
import type { BulkName } from './parts/bulk-buttons.ts';
import { readableMatches } from './readable-matches.ts';
import { BadRequestError, invalidValue } from './refusals.ts';

/** The target of a bulk action: the jobs that match a filter, in one scope or in all. */
export interface Part {
  /** Null: all scopes. */
  readonly scope: string | null;
  readonly filter: ListFilter;
}

/** The maximum number of jobs that one request changes. */
export const maxAtOnce = 1000;

/** The states that an action can change. */
const changeable: Readonly<Record<BulkName, readonly JobState[]>> = {
  'bulk-retry': ['failed', 'interrupted', 'cancelled'],
  'bulk-cancel': activeStates,
  'bulk-purge': finishedStates,
};

/** The jobs that a bulk action is about to change. */
export interface Planned {
  readonly name: BulkName;
  readonly parts: readonly Part[];
  /** The filtered list that the jobs come from. Absent if the user selected them with checkboxes. */
  readonly list?: JobList;
  /** The time of the preview. Jobs that are created or finish later are excluded. */
  readonly until: Date;
  /** The individual jobs, encoded by `tickOf()`. Absent if the action applies to the whole list. */
  readonly ticked?: readonly string[];
  /** The cursor from which the list may contain further jobs, beyond `ticked`. */
  readonly next?: string | null;
}

/**
 * Plans an action on the job list in the URL, limited to jobs created or finished before `until`.
 *
 * @throws BadRequestError
 */
export async function plannedForList(context: Context, name: BulkName, until: Date): Promise<Planned> {
  const list = jobListOf(context);
  const part = changeableOf(name, list, until);
  if (part.scope === null && part.filter.group === undefined && part.filter.states?.includes('succeeded')) {
    throw new BadRequestError(
      'Succeeded jobs can only be deleted one scope at a time. Filter by a scope, or by jobs without a scope.',
    );
  }
  const whole = { name, list, parts: [part], until };
  // The database's text search also matches redacted values, and the list doesn't show those jobs.
  const hasHidden = part.filter.text !== undefined && context.options.redact !== 'none';
  // No timestamp records when a job was requeued or started, so a cancel lists its jobs individually if they fit.
  const areNamed =
    hasHidden ||
    (name === 'bulk-cancel' && (await context.reach.count(part.scope, part.filter)).count <= maxPages * pageSize);
  if (!areNamed) {
    return whole;
  }

  const { ticked, next } = await listedOf(context, list, part);
  return hasHidden || next === null ? { ...plannedForTicked(context, name, until, ticked), list, next } : whole;
}

const pageSize = 100;
/** Each job is one form field, and the Express body parser accepts at most 1,000 fields and 100 KB. */
const maxPages = 5;

async function listedOf(context: Context, { view: { order } }: JobList, { scope, filter }: Part) {
  const ticked: string[] = [];
  let cursor = context.query.get('further');
  for (let pages = 0; pages === 0 || (cursor !== null && pages < maxPages); pages++) {
    const page: JobPage = await context.reach.list(scope, filter, {
      order,
      limit: pageSize,
      ...(cursor !== null && { cursor }),
    });
    ticked.push(...(await readableMatches(context, page.jobs, filter.text)).map(tickOf));
    cursor = page.next;
  }

  return { ticked, next: cursor };
}

/** Encodes a job key as the value of a form field. */
export function tickOf({ scope, id }: JobKey): string {
  return JSON.stringify([scope, id]);
}

function changeableOf(name: BulkName, { scope, filter }: Part, until: Date): Part {
  const before = name === 'bulk-cancel' ? 'createdBefore' : 'finishedBefore';
  const earlier = filter[before];
  const states = changeable[name].filter(state => filter.states?.includes(state) ?? true);

  return {
    scope,
    filter: { ...filter, states, [before]: earlier !== undefined && earlier < until ? earlier : until },
  };
}

/**
 * Plans an action on the selected jobs, grouped by scope because ids are unique only within a scope. Jobs that no
 * longer match the list's filter are skipped.
 *
 * @throws BadRequestError
 */
export function plannedForTicked(context: Context, name: BulkName, until: Date, ticked: readonly string[]): Planned {
  if (ticked.length > maxAtOnce) {
    throw new BadRequestError(`Too many jobs selected. Select at most ${maxAtOnce.toLocaleString('en')}.`);
  }

  // Drop the text filter: the count would reveal whether a redacted value contains the text.
  const { text: _, textIn: __, group: ___, ...filter } = jobListOf(context).filter;
  const keys = ticked.map(keyIn);
  const parts = [...new Set(keys.map(({ scope }) => scope))].map(scope => {
    const ids = keys.filter(key => key.scope === scope).map(({ id }) => id);
    return changeableOf(name, { scope, filter: { ...filter, ids } }, until);
  });

  return { name, parts, until, ticked };
}

function keyIn(text: string): JobKey {
  try {
    const [scope, id] = JSON.parse(text) as unknown[];
    if (typeof scope === 'string' && typeof id === 'string') {
      return { scope, id };
    }
  } catch {
    // Malformed input gets the same error as a key of the wrong shape.
  }

  throw invalidValue('job', text, 'Select the jobs from the list again.');
}
