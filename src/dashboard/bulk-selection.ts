import { activeStates, finishedStates, type JobKey, type JobPage, type JobState } from '../index.ts';
import { jobListOf, type JobList } from './job-list.ts';
import type { ListFilter } from './list-filter.ts';
import type { Context } from './pages/page.ts';
import type { BulkName } from './parts/bulk-buttons.ts';
import { readableMatches } from './readable-matches.ts';
import { BadRequestError, invalidValue } from './refusals.ts';

/** Jobs to do something with: those of one scope, or of all that match. */
export interface Part {
  /** Null: all scopes. */
  readonly scope: string | null;
  readonly filter: ListFilter;
}

/** One request changes no more than this. */
export const maxAtOnce = 1000;

/** The states that an action can change. */
const changeable: Readonly<Record<BulkName, readonly JobState[]>> = {
  'bulk-retry': ['failed', 'interrupted', 'cancelled'],
  'bulk-cancel': activeStates,
  'bulk-purge': finishedStates,
};

/** What a bulk action is about to change. */
export interface Planned {
  readonly name: BulkName;
  readonly parts: readonly Part[];
  /** The list that they are all of; left out: somebody has ticked them. */
  readonly list?: JobList;
  /** The instant of the preview: what is created or ends afterwards isn't swept along. */
  readonly until: Date;
  /** The jobs one by one, as the form names them; left out: all that the list has. */
  readonly ticked?: readonly string[];
  /** The cursor from which the list may have more than those. */
  readonly next?: string | null;
}

/**
 * The jobs of the list in the address that were there at an instant.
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
  // The database also finds a text in what is hidden, and those jobs are in no list.
  const hasHidden = part.filter.text !== undefined && context.options.redact !== 'none';
  // No instant says when a job was queued again, or began to run.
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
/** Each job is a field of the form, and the body parser of Express takes 1,000 of them, and 100 KB. */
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

/** How a form names a job. */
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
 * The jobs that were ticked, scope by scope, as two scopes may have the same id. Those that have left the list are left alone.
 *
 * @throws BadRequestError
 */
export function plannedForTicked(context: Context, name: BulkName, until: Date, ticked: readonly string[]): Planned {
  if (ticked.length > maxAtOnce) {
    throw new BadRequestError(`Too many jobs selected. Select at most ${maxAtOnce.toLocaleString('en')}.`);
  }

  // With the text, the count would tell whether a job has it in what is hidden.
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
    // It is no key of ours, either.
  }

  throw invalidValue('job', text, 'Select the jobs from the list again.');
}
