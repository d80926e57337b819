import { microsOf } from '../../../core/basics/clock.ts';
import { searchedTexts, type JobFilter, type SearchedText } from '../../../core/contracts/job-queries.ts';
import { jsonContains, type JsonCondition } from '../../../core/internal-api/keys.ts';
import { scopeHash } from '../../../core/job/option-checks.ts';
import { isFinished } from '../../../core/job/states.ts';
import { atOrAfter, oneOf } from '../conditions.ts';
import type { DependenciesBy } from '../dependencies.ts';
import { Raw, sql, type Statement } from '../statement.ts';
import { hasOwner } from '../batches.ts';
import type { Tables } from '../tables.ts';

/** A database's substring tests. */
export interface TextFunctions {
  /** The substring position function, which returns 0 for no match. */
  readonly positionOf: Raw;
  /** The condition that the column contains the text, ignoring case under any locale. */
  containsText(column: Raw, text: string): Statement;
  /** `containsText()` for several texts, if the database can find them in one pass over the column. */
  containsAny?(column: Raw, texts: readonly string[]): Statement;
}

/**
 * Translates a filter into conditions that each begin with `and`. Metadata is matched as a substring of its JSON, so a
 * search must recheck the results: a metadata key made only of punctuation could match the JSON between two other
 * entries.
 */
export function matching(t: Tables, filter: JobFilter, search: TextFunctions & BatchLookups): Statement {
  const { scope, states, queues, names, reasons, subject, recurringId, batchOf, ids, idPrefix } = filter;
  const { createdFrom, createdBefore, finishedFrom, finishedBefore, dueAfter, hasFailed } = filter;

  return all([
    scope === undefined ? sql`` : sql`and scope_hash = ${scopeHash(scope)}`,
    oneOf(sql`state`, states),
    // Redundant, but the planner needs it to use the partial index of finished jobs.
    states?.every(isFinished) ? sql`and finished_at is not null` : sql``,
    oneOf(sql`queue`, queues),
    oneOf(sql`name`, names),
    oneOf(sql`failure_reason`, reasons),
    subject === undefined ? sql`` : sql`and subject = ${subject}`,
    recurringId === undefined ? sql`` : sql`and recurring_id = ${recurringId}`,
    createdFrom === undefined ? sql`` : sql`and created_at ${atOrAfter(microsOf(createdFrom))}`,
    createdBefore === undefined ? sql`` : sql`and created_at < ${microsOf(createdBefore)}`,
    finishedFrom === undefined ? sql`` : sql`and finished_at ${atOrAfter(microsOf(finishedFrom))}`,
    finishedBefore === undefined ? sql`` : sql`and finished_at < ${microsOf(finishedBefore)}`,
    dueAfter === undefined ? sql`` : sql`and next_run_at > ${microsOf(dueAfter)}`,
    hasFailed === undefined ? sql`` : hasFailed ? sql`and failure_count > 0` : sql`and failure_count = 0`,
    filter.waitsForSignal === undefined
      ? sql``
      : sql`and ${filter.waitsForSignal ? sql`` : sql`not`} ${waitsForSignal(t)}`,
    oneOf(sql`id`, ids),
    idPrefix === undefined ? sql`` : sql`and substr(id, 1, ${idPrefix.length}) = ${idPrefix}`,
    hasLabels(filter, search.positionOf),
    hasText(filter, search),
    batchOf === undefined ? sql`` : sql`and ${search.isInBatchOf(t, batchOf)}`,
  ]);
}

function hasLabels({ metadata = {} }: JobFilter, positionOf: Raw): Statement {
  return all(
    Object.entries(metadata).map(([label, value]) => {
      return sql`and ${positionOf}(metadata, ${`${JSON.stringify(label)}:${JSON.stringify(value)}`}) > 0`;
    }),
  );
}

function hasText(filter: JobFilter & JsonCondition, search: TextFunctions): Statement {
  const { text, textIn = searchedTexts, [jsonContains]: groups = [] } = filter;
  if (text === undefined) {
    return sql``;
  }
  const isIn = (column: Raw, searched: string) => sql`or ${search.containsText(column, searched)}`;
  const anyIsIn = (column: Raw, texts: readonly string[]) =>
    search.containsAny ? [sql`or ${search.containsAny(column, texts)}`] : texts.map(each => isIn(column, each));
  const escaped = JSON.stringify(text).slice(1, -1);
  const searches = textIn.flatMap(where => {
    const { column, isJson } = textColumns[where];
    return [isIn(column, text), ...(isJson && escaped !== text ? [isIn(column, escaped)] : [])];
  });
  const spellings = groups.map(group => textIn.flatMap(where => anyIsIn(textColumns[where].column, group)));

  return all([searches, ...spellings].map(alternatives => sql`and (1 = 0 ${all(alternatives)})`));
}

const textColumns: Readonly<Record<SearchedText, { readonly column: Raw; readonly isJson?: true }>> = {
  id: { column: new Raw('id') },
  uniqueKey: { column: new Raw('unique_key') },
  metadata: { column: new Raw('metadata'), isJson: true },
  error: { column: new Raw('last_error') },
  payload: { column: new Raw('coalesce(payload_override, payload)'), isJson: true },
};

/** Whether the filter sets no fields other than `fields`. */
export function hasOnly(filter: JobFilter, fields: ReadonlyArray<keyof JobFilter>): boolean {
  return Object.entries(filter).every(([field, value]) => {
    return value === undefined || (fields as readonly string[]).includes(field);
  });
}

function all(conditions: readonly Statement[]): Statement {
  return conditions.reduce((before, condition) => sql`${before} ${condition}`, sql``);
}

/** A database's lookups for the filter `batchOf`. */
export interface BatchLookups {
  /** The filter as a test of each job, whose columns it names without an alias. */
  isInBatchOf(t: Tables, ownerId: string): Statement;
  /** The parts of a `ScannedRange` that finds the members of `batches` (`scope_hash`, `batch_id`) by primary key. */
  membersOf(t: Tables, batches: Statement): { readonly where: Statement; readonly joinedTo?: Statement };
}

/** `BatchLookups.isInBatchOf` with a correlated derived table. The columns are renamed, because the subqueries have the same names. */
export function isInBatchOf(t: Tables, dependenciesBy: DependenciesBy, ownerId: string): Statement {
  const isMember = hasOwner(t, dependenciesBy, { scopeHash: 'm.hash', id: 'm.member_id' }, sql`o.id = ${ownerId}`);
  return sql`(select ${isMember} from (select scope_hash as hash, id as member_id) m)`;
}

/** The derived table renames the step's columns, which would hide those of the job. */
function waitsForSignal(t: Tables): Statement {
  return sql`(state = 'queued' and attempt_count > 0 and (
    select 1
    from (
      select scope_hash as job_hash, job_id, job_created_at, deadline from ${t.step} where kind = 'signal' and state = 'open'
    ) w
    where w.job_hash = scope_hash and w.job_id = id and w.job_created_at = created_at and w.deadline = next_run_at
    limit 1
  ) is not null)`;
}
