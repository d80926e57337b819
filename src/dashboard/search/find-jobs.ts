import type { JobOrder, PageOptions } from '../../index.ts';
import type { Context } from '../pages/page.ts';
import type { ListFilter } from '../../admin/operator/queries/list-filter.ts';
import { nullIfTooSlow } from '../../admin/operator/queries/too-slow.ts';
import type { ShownJob, ShownPage } from '../../admin/operator/shown/shown-to.ts';
import type { Excerpt } from './excerpts.ts';
import { literalLookup, lookupsFor, type Lookup } from './lookups.ts';

interface Search {
  /** Null: all scopes. */
  readonly scope: string | null;
  readonly filter: ListFilter;
  readonly order: JobOrder;
  readonly cursor: string | null;
  /** Whether `filter.text` is only a substring of what is stored, as in the admin API. */
  readonly isLiteral?: boolean;
  /** Finds up to `maxSelection` jobs instead of a page. */
  readonly isSelection?: boolean;
}

export type FoundJob = ShownJob & { readonly excerpt?: Excerpt };

export interface FoundPage extends ShownPage {
  readonly jobs: readonly FoundJob[];
  /** Whether a lookup timed out, so that jobs may be missing. A selection throws instead. */
  readonly hasTimedOut: boolean;
}

/** Each job is a field of a confirmation form, and the Express body parser accepts at most 1,000 fields and 100 KB. */
export const maxSelection = 500;
const pageSize = 50;
/** The pages of candidates that one lookup may read. */
const maxReads = 5;
/** A cursor has a part for each lookup: its position, or one of these marks. */
const notStarted = '-';
const ended = '';

/**
 * Reads one page of a list, for the list itself and for its bulk actions. Every page advances each lookup, so that a
 * long scan for one meaning of the text doesn't hold up another. A job is listed by the first lookup that it matches.
 */
export async function findJobs(context: Context, search: Search): Promise<FoundPage> {
  const { filter, order, isLiteral, isSelection } = search;
  const positions = search.cursor?.split('.');
  // A cursor with one part continues a literal search.
  const lookups = isLiteral || positions?.length === 1 ? [literalLookup(filter)] : lookupsFor(filter, context.access);
  const answered: Lookup[] = [];
  const jobs: FoundJob[] = [];
  const next: string[] = [];
  const scanEnds: number[] = [];

  for (const [index, lookup] of lookups.entries()) {
    const position = positions === undefined ? notStarted : (positions[index] ?? ended);
    const reading = readLookup(context, search, { lookup, position, earlier: answered, listed: jobs });
    // A scan of large payloads can time out, which must not discard what an index or a quicker scan finds.
    const found = await (isSelection ? reading : nullIfTooSlow(reading));

    next.push(found?.position ?? position);
    if (found !== null) {
      answered.push(lookup);
      jobs.push(...found.jobs);
      if (found.searchedTo !== undefined) scanEnds.push(found.searchedTo.getTime());
    }
  }

  const shortestScan = order === 'due' ? Math.min(...scanEnds) : Math.max(...scanEnds);
  return {
    jobs,
    next: next.every(position => position === ended) ? null : next.join('.'),
    searchedTo: scanEnds.length === 0 ? null : new Date(shortestScan),
    hasTimedOut: answered.length < lookups.length,
  };
}

interface LookupRead {
  readonly lookup: Lookup;
  readonly position: string;
  /** The lookups whose matches this one leaves out. */
  readonly earlier: readonly Lookup[];
  /** What those lookups have found for this page. */
  readonly listed: readonly FoundJob[];
}

/** Advances one lookup until it has filled a page, its scan has reached its bound, or it has used its reads. */
async function readLookup(
  context: Context,
  search: Search,
  { lookup, position, earlier, listed }: LookupRead,
): Promise<{ jobs: FoundJob[]; position: string; searchedTo?: Date }> {
  const { order, isSelection } = search;
  const limit = isSelection ? maxSelection / maxReads : pageSize;
  const jobs: FoundJob[] = [];
  let duplicates = 0;
  // Reading on after masked matches keeps them from showing as a short page with a link to the next.
  const hasRoom = () =>
    isSelection ? listed.length + jobs.length + limit <= maxSelection : jobs.length + duplicates < limit;

  for (let reads = 0; reads < maxReads && position !== ended && hasRoom(); reads++) {
    const cursor = position === notStarted ? {} : { cursor: position };
    const page = await candidatesOf(context, search, lookup, { order, limit, ...cursor });

    for (const candidate of page.candidates) {
      const { job } = candidate;
      const isListed = listed.some(({ scope, id }) => id === job.id && scope === job.scope);
      if (isListed || earlier.some(other => other.match(candidate))) {
        duplicates++;
      } else {
        const match = lookup.match(candidate);
        if (match !== false) jobs.push({ ...job, excerpt: match === true ? undefined : match });
      }
    }

    position = page.next ?? ended;
    if (page.searchedTo !== null && !isSelection) {
      return { jobs, position, searchedTo: page.searchedTo };
    }
  }

  return { jobs, position };
}

async function candidatesOf({ shown }: Context, { scope, filter }: Search, lookup: Lookup, options: PageOptions) {
  if (filter.text !== undefined) {
    return shown.candidates(scope, lookup.filter, options);
  }

  const { jobs, ...page } = await shown.list(scope, lookup.filter, options);
  return { ...page, candidates: jobs.map(job => ({ job, payload: '' })) };
}
