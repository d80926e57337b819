import { textMatcher } from '../../core/input/search.ts';
import { jsonContains, type JsonCondition } from '../../core/internal-api/keys.ts';
import type { ListFilter } from '../../admin/operator/queries/list-filter.ts';
import { hasOtherSubject, hasSubjectForm } from '../../admin/operator/queries/subject-form.ts';
import { valuesIn } from '../../core/redaction/json-text.ts';
import type { Candidate, Reader } from '../../admin/operator/shown/shown-to.ts';
import { excerptFinder, wholeExcerpt, type Excerpt } from './excerpts.ts';
import { metadataLabel, unquoted } from './quoting.ts';
import { searchTermsOf, type FieldTerm } from './search-terms.ts';

/**
 * One meaning of a search text. The database finds candidates by their stored values, and `match()` keeps those that
 * display the match. Otherwise a user could guess a secret character by character. A whole subject or metadata value
 * also matches if it is masked, or a bulk action would miss some jobs of an order or a tenant.
 */
export interface Lookup {
  readonly filter: ListFilter & JsonCondition;
  /** Returns the excerpt for the job's row, or true for a match without one. */
  match(candidate: Candidate): Excerpt | boolean;
}

/** The lookups for a filter's `text`, the most exact first. */
export function lookupsFor(filter: ListFilter, reader: Reader): Lookup[] {
  const { text, textIn: _, ...others } = filter;
  const { subjects = [], field, fragments } = text === undefined ? {} : searchTermsOf(text);
  if (!reader.mayReadPayloads) {
    const names = subjects.slice(0, 1).filter(name => filter.names?.includes(name) ?? true);
    return [...names.map(name => nameLookup(others, name)), literalLookup(filter)];
  }

  const inJson: ListFilter = { ...others, textIn: ['metadata', 'payload'] };

  return [
    ...subjects
      .filter(subject => subject === (filter.subject ?? subject))
      .map(subject => subjectLookup(others, subject)),
    ...(field === undefined ? [] : [fieldLookup(inJson, field)]),
    ...(fragments === undefined ? [] : [fragmentLookup(inJson, fragments)]),
    literalLookup(filter),
  ];
}

function nameLookup(filter: ListFilter, name: string): Lookup {
  return { filter: { ...filter, names: [name] }, match: ({ job }) => job.name === name };
}

function subjectLookup(filter: ListFilter, subject: string): Lookup {
  return {
    filter: { ...filter, subject },
    match: ({ job, stored }) => stored?.hasSubject(subject) === true && wholeExcerpt('Subject', job.subject!),
  };
}

function fieldLookup(filter: ListFilter, { keys, values, subject }: FieldTerm): Lookup {
  const isKey = (key: string) => keys?.some(each => isSame(unquoted(each), key)) ?? true;
  const isValue = (json: string) => values.some(each => isSame(each, json));
  const spellings = storedSpellings({ keys, values });

  const shown = jsonLookup({ ...filter, text: commonWord(values) ?? ':' }, spellings, ({ job, payload }) => {
    for (const [key, value] of Object.entries(job.metadata)) {
      if (isKey(key) && isValue(JSON.stringify(value))) {
        return wholeExcerpt('Metadata', metadataLabel(key, value));
      }
    }
    for (const { key, start, end } of valuesIn(payload)) {
      if (key !== null && isKey(key) && isValue(payload.slice(start, end))) {
        return wholeExcerpt('Payload', `${JSON.stringify(key)}: ${payload.slice(start, end)}`);
      }
    }
    return false;
  });
  const matchStored = ({ job, stored }: Candidate) => {
    const entry = Object.entries(job.metadata).find(
      ([key]) => isKey(key) && values.some(value => stored?.hasMetadata(key, unquoted(value))),
    );
    return entry !== undefined && wholeExcerpt('Metadata', metadataLabel(...entry));
  };

  return {
    filter: shown.filter,
    match: candidate =>
      (subject === undefined || !hasOtherSubject(candidate.job, subject)) &&
      (shown.match(candidate) || matchStored(candidate)),
  };
}

/** Stored JSON that has the field contains one of these strings. */
function storedSpellings({ keys, values }: FieldTerm): string[] {
  // The character after a number tells 42 from 420. In JSON that was stored with spaces, only `match()` does.
  const endings = values.flatMap(value =>
    value.startsWith('"') ? [`:${value}`, `: ${value}`] : [`:${value},`, `:${value}}`, `: ${value}`],
  );

  return keys?.flatMap(key => endings.map(ending => key + ending)) ?? endings;
}

function isSame(a: string, b: string): boolean {
  return a.length === b.length && a.toLowerCase() === b.toLowerCase();
}

function fragmentLookup(filter: ListFilter, fragments: readonly string[]): Lookup {
  const finders = fragments.map(excerptFinder);

  return jsonLookup({ ...filter, text: commonWord(fragments) ?? fragments[0]![0]! }, fragments, ({ payload }) => {
    return finders.map(find => find([['Payload', payload]])).find(Boolean) ?? false;
  });
}

/** The longest word that all spellings contain. It rules out most jobs before the database compares each spelling. */
function commonWord(spellings: readonly string[]): string | undefined {
  const words = spellings[0]!.match(/[a-z\d]{1,100}/gi) ?? [];
  return words.filter(word => spellings.every(each => each.includes(word))).sort((a, b) => b.length - a.length)[0];
}

/** Repeats the database's condition, because later lookups leave out each job that this one matches. */
function jsonLookup(
  filter: ListFilter,
  spellings: readonly string[],
  find: (candidate: Candidate) => Excerpt | false,
): Lookup {
  const matchers = spellings.map(textMatcher);
  const meetsCondition = ({ job, payload }: Candidate) => {
    const texts = [JSON.stringify(job.metadata), payload];
    return matchers.some(matches => texts.some(matches));
  };

  return {
    filter: { ...filter, [jsonContains]: [spellings] },
    match: candidate => meetsCondition(candidate) && find(candidate),
  };
}

/** The filter as the admin API reads it: `text` is a substring of what is stored. */
export function literalLookup(filter: ListFilter): Lookup {
  const { text } = filter;
  if (text === undefined) {
    return { filter, match: () => true };
  }

  const hasText = hasSubjectForm(text) ? wholeWordMatcher(text) : textMatcher(text);
  const findExcerpt = excerptFinder(text);
  const escaped = JSON.stringify(text).slice(1, -1);
  const findEscaped = excerptFinder(escaped);
  const subject = searchTermsOf(text).field?.subject ?? text;

  return {
    filter,
    match: ({ job, payload }) => {
      const { id, state, metadata } = job;
      if (hasOtherSubject(job, subject)) {
        return false;
      }
      if (hasText(id)) {
        return findExcerpt([['ID', id]]) ?? true;
      }
      // The row of a failed job displays its error, so it needs no excerpt.
      if (state === 'failed' && hasText(job.lastErrorMessage ?? '')) {
        return true;
      }

      const fields = [
        ...Object.entries(metadata).map(([key, value]) => ['Metadata', metadataLabel(key, value)] as const),
        ['Payload', payload],
        ['Unique key', job.uniqueKey ?? ''],
        ['Error', job.lastError ?? ''],
      ] as const;
      const matching = fields.filter(([, shown]) => hasText(shown));
      const inEscaped = escaped === text ? undefined : findEscaped([['Payload', payload]]);
      return findExcerpt(matching) ?? inEscaped ?? [JSON.stringify(metadata), ...Object.values(metadata)].some(hasText);
    },
  };
}

/** Finds `cust:42` in `"cust:42"` and `cust:42:mail`, but not in `cust:420` or `subcust:42`. */
function wholeWordMatcher(text: string): (shown: string) => boolean {
  // JSON writes a line break before the word as `\\n`.
  const pattern = new RegExp(`(?<!(?<!\\\\)[\\p{L}\\d])${RegExp.escape(text)}(?![\\p{L}\\d])`, 'iu');
  return shown => pattern.test(shown);
}
