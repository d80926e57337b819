import type { ShownJob, ShownJobs, ShownPage } from '../../admin/operator/shown/shown-to.ts';
import { findByTypedId } from '../../core/input/search.ts';
import { keySearchNote } from '../../admin/operator/queries/messages.ts';
import { hasOtherSubject } from '../../admin/operator/queries/subject-form.ts';
import { InvalidOptionError, type JobFilter, type JobOrder } from '../../index.ts';
import { exitCodes } from '../cli-error.ts';
import { areAllFinished, explainExactNames, filterOptions, jobFilterOf, limitOf } from '../options/job-filter.ts';
import { databaseLabel, formatCount, formatTime } from '../output/format.ts';
import { styled } from '../output/span.ts';
import { rejectExtraArgs, singleArg, type Command, type Invocation } from './command.ts';
import { groupOption, withGroup, type Selection } from './failure-group.ts';
import { jobColumns, jobRow } from './job-table.ts';
import { withBatch } from './locate-job.ts';
import { depthOf, depthOption, isWorthPrinting, printFoundMessages } from './message-tables.ts';

const defaultLimit = 50;

export const list: Command = {
  name: 'list',
  summary: 'Lists jobs, newest first.',
  options: {
    ...filterOptions,
    ...groupOption,
    'waiting-for-signal': { summary: 'Only jobs that are waiting for a signal.' },
  },
  examples: ['list --state failed --since 1d', 'list --queue billing --metadata orderId=77 --limit 200'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation, 'To find a job, use `find`.');
    const { values, shown, terminal } = invocation;
    const given = values.has('waiting-for-signal')
      ? { ...jobFilterOf(values, terminal.now(), ['queued']), waitsForSignal: true }
      : jobFilterOf(values, terminal.now());
    const selected = await withGroup(invocation, await withBatch(invocation, given));
    const filter = await withTrimmedMetadata(invocation, selected);
    const found = await jobsMatching(shown, filter, orderOf(filter), limitOf(values) ?? defaultLimit);

    printJobs(invocation, found, 'Raise the limit, for example --limit 1000.');
    if (found.jobs.length === 0 && filter === selected) {
      explainExactNames(values, invocation.stderr);
    }
    return exitCodes.ok;
  },
};

/**
 * Ignores the spaces in `orderId = 77`, as the dashboard does, unless a job has the entry with them. Commands that change
 * jobs never do this: once a `purge` had deleted the exact matches, repeating it would delete other jobs.
 */
async function withTrimmedMetadata({ shown, stderr }: Invocation, filter: Selection): Promise<Selection> {
  if (filter.metadata === undefined) {
    return filter;
  }

  const entries = Object.entries(filter.metadata);
  const trimmed = entries.map(([key, value]) => [key.trim(), value.trim()] as const);
  const wouldDropEntry = new Map(trimmed).size < entries.length;
  if (wouldDropEntry || entries.flat().every(text => text === text.trim())) {
    return filter;
  }
  // A search is bounded, so the whole filter may reach older jobs than the metadata alone.
  for (const exact of [filter, { metadata: filter.metadata }]) {
    if ((await jobsMatching(shown, exact, orderOf(exact), 1)).jobs.length > 0) {
      return filter;
    }
  }

  const labels = trimmed.map(entry => `"${entry.join('=')}"`).join(', ');
  stderr.line(styled('yellow', '! '), `No job was found with the spaces in --metadata, so it is read as ${labels}.`);
  return { ...filter, metadata: Object.fromEntries(trimmed) };
}

/** If all selected states are finished ones, the most recently finished job comes first. */
function orderOf({ states }: JobFilter): JobOrder {
  return areAllFinished(states) ? 'ended' : 'created';
}

function printJobs(
  invocation: Invocation,
  { jobs, next, searchedTo }: ShownPage,
  howToSeeMore: string,
  moreJson = {},
): void {
  const { stdout, terminal, isJson } = invocation;
  if (isJson) {
    stdout.json({ jobs, next, searchedTo, ...moreJson });
    return;
  }

  const now = terminal.now();
  stdout.line(
    databaseLabel(invocation),
    ` · ${jobs.length === 0 ? 'no matching jobs' : formatCount(jobs.length, 'job')}`,
  );
  stdout.table(
    jobs.length === 0 ? [] : jobColumns,
    jobs.map(job => jobRow(job, now)),
  );
  if (searchedTo !== null) {
    stdout.line(
      styled(
        'dim',
        `Searched back to ${formatTime(searchedTo, now)}. To search further, filter by --state or --since.`,
      ),
    );
  } else if (next !== null) {
    stdout.line(styled('dim', `More jobs match. ${howToSeeMore}`));
  }
}

export const find: Command = {
  name: 'find',
  args: 'TEXT',
  summary: 'Finds jobs by ID, subject, metadata, error or payload, and messages by ID, key or error.',
  options: depthOption,
  examples: ['find order-77:charge', 'find ECONNREFUSED'],
  isReadOnly: true,
  run: async invocation => {
    const text = singleArg(invocation, 'search text');
    const found = merged(await foundBy(invocation.shown, text), await foundBySubject(invocation.shown, text));
    const query = { by: 'text', text: text.trim(), depth: depthOf(invocation.values), limit: defaultLimit } as const;
    const messages = await invocation.shown.messages().find(query);

    printJobs(
      invocation,
      found,
      'To see them, use `list` with --text or --subject, and --limit.',
      isWorthPrinting(messages) ? { messages } : {},
    );
    if (messages !== null && !invocation.isJson) printFoundMessages(invocation, messages, 'text');
    const isEmpty = messages !== null && found.jobs.length + messages.outgoing.length + messages.receipts.length === 0;
    if (isEmpty && (await invocation.shown.messages().hasReceived())) invocation.stderr.line(keySearchNote);
    // Scripts use the exit code to test for a job, so messages don't count.
    return found.jobs.length === 0 ? exitCodes.problemFound : exitCodes.ok;
  },
};

async function foundBy(shown: ShownJobs, text: string): Promise<ShownPage> {
  const withId = await findByTypedId(text, id => shown.find(id));
  if (withId.length > 0) {
    return { jobs: withId, next: null, searchedTo: null };
  }

  const page = await shown.list(null, { text });
  return { ...page, jobs: page.jobs.filter(job => !hasOtherSubject(job, text)) };
}

/** Null if no job has the text as its subject, with or without the spaces around it. */
async function foundBySubject(shown: ShownJobs, text: string): Promise<ShownPage | null> {
  for (const subject of new Set([text, text.trim()])) {
    try {
      const page = await shown.list(null, { subject });
      if (page.jobs.length > 0) return page;
    } catch (error) {
      // A search text needn't be a valid subject: it may be longer, for example.
      if (!(error instanceof InvalidOptionError)) throw error;
    }
  }

  return null;
}

/** The job with the id stays first, where scripts read it. */
function merged(byText: ShownPage, bySubject: ShownPage | null): ShownPage {
  if (bySubject === null || byText.jobs.length === 0) {
    return bySubject ?? byText;
  }

  const jobs = new Map([...byText.jobs, ...bySubject.jobs].map(job => [JSON.stringify([job.scope, job.id]), job]));
  return { ...byText, jobs: [...jobs.values()], next: byText.next ?? bySubject.next };
}

const pageSize = 200;
/**
 * Bounds the search time: gives up after this many `admin.list()` calls that hit their scan limit (10,000 jobs, or
 * 2,000 on SQLite) before filling a page.
 */
const maxSearches = 10;

/** Collects up to `limit` matching jobs into one page. */
async function jobsMatching(shown: ShownJobs, filter: Selection, order: JobOrder, limit: number): Promise<ShownPage> {
  const found: ShownJob[] = [];
  let page: ShownPage | undefined;
  for (let searches = 0; searches < maxSearches && found.length < limit && page?.next !== null;) {
    const cursor = page?.next;
    page = await shown.list(null, filter, {
      limit: Math.min(pageSize, limit - found.length),
      ...(order !== 'created' && { order }),
      ...(cursor !== undefined && { cursor }),
    });
    found.push(...page.jobs);
    searches += page.searchedTo === null ? 0 : 1;
  }

  return { jobs: found, next: page?.next ?? null, searchedTo: page?.searchedTo ?? null };
}
