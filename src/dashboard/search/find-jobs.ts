import type { JobOrder, JobPage, JobSnapshot } from '../../index.ts';
import type { Context } from '../pages/page.ts';
import type { ListFilter } from '../queries/list-filter.ts';
import { displayedSubject } from '../queries/job-rows.ts';
import { readDisplayedJob, type DisplayedJob } from '../redaction/displayed-job.ts';
import { literalLookup, lookupsFor, type Excerpt, type Lookup } from './lookups.ts';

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

export interface FoundJob extends JobSnapshot {
  readonly excerpt?: Excerpt;
}

export interface FoundPage extends JobPage {
  readonly jobs: readonly FoundJob[];
}

/** Each job is a field of a confirmation form, and the Express body parser accepts at most 1,000 fields and 100 KB. */
export const maxSelection = 500;
/** The pages of candidates that one lookup may read. */
const maxReads = 5;
/** A cursor has a part for each lookup: its position, this mark, or nothing once it has ended. */
const notStarted = '-';

/**
 * Reads one page of a list, for the list itself and for its bulk actions. Every page advances each lookup, so that a
 * long scan for one meaning of the text doesn't hold up another. A job is listed by the first lookup that it matches.
 */
export async function findJobs(context: Context, search: Search): Promise<FoundPage> {
  const { scope, filter, order, isLiteral = false, isSelection = false } = search;
  const given = search.cursor?.split('.');
  const lookups =
    isLiteral || given?.length === 1 ? [literalLookup(filter, context.options)] : lookupsFor(filter, context.options);
  const matchOf = createMatcher(context, lookups, filter.subject);
  const limit = isSelection ? maxSelection / maxReads : 50;
  const jobs: FoundJob[] = [];
  const cursors: string[] = [];
  const scanEnds: number[] = [];

  for (const [index, lookup] of lookups.entries()) {
    let cursor = given === undefined ? notStarted : (given[index] ?? '');
    let [candidates, matches] = [0, 0];
    // Reading on after masked matches keeps them from showing as a short page with a link to the next.
    const wantsMore = () => (isSelection ? jobs.length + limit <= maxSelection : matches < limit);

    for (let reads = 0; reads < maxReads && cursor !== '' && wantsMore(); reads++) {
      const page = await context.authorized.list(scope, lookup.filter, {
        order,
        limit,
        ...(cursor !== notStarted && { cursor }),
      });
      for (const job of page.jobs) {
        const match = await matchOf(job, lookup);
        if (match !== null) matches++;
        if (match?.lookup === lookup) jobs.push({ ...job, excerpt: match.excerpt });
      }
      candidates += page.jobs.length;
      cursor = page.next ?? '';
      if (page.searchedTo !== null && !isSelection) {
        scanEnds.push(page.searchedTo.getTime());
        break;
      }
    }
    // A subject that so many jobs mask is a secret, which a link to the next page would confirm.
    const isSecret = lookup.filter.subject !== undefined && matches === 0 && candidates === maxReads * limit;
    cursors.push(isSecret ? '' : cursor);
  }

  return {
    jobs,
    next: cursors.some(Boolean) ? cursors.join('.') : null,
    searchedTo: scanEnds.length === 0 ? null : new Date((order === 'due' ? Math.min : Math.max)(...scanEnds)),
  };
}

interface Match {
  readonly lookup: Lookup;
  readonly excerpt: Excerpt | undefined;
}

/**
 * Returns a function that finds a job's first match, up to the lookup that has proposed the job.
 *
 * @param subject the list's subject filter, which a job with a masked subject doesn't pass
 */
function createMatcher(context: Context, lookups: readonly Lookup[], subject: string | undefined) {
  const known = new Map<string, Match>();

  return async (job: JobSnapshot, last: Lookup): Promise<Match | null> => {
    const key = JSON.stringify([job.scope, job.id]);
    if (known.has(key)) {
      return known.get(key)!;
    }

    let loaded: Promise<DisplayedJob | null> | undefined;
    const load = () => (loaded ??= readDisplayedJob(context, job));
    if (subject !== undefined && (await displayedSubject(context, job)) !== subject) {
      return null;
    }
    for (const lookup of lookups.slice(0, lookups.indexOf(last) + 1)) {
      const found = lookup.matchRow?.(job) ?? (await load().then(shown => shown !== null && lookup.match(shown)));
      if (found !== false) {
        const match = { lookup, excerpt: found === true ? undefined : found };
        known.set(key, match);
        return match;
      }
    }
    return null;
  };
}
