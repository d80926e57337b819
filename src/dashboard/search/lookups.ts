import { textMatcher } from '../../core/input/search.ts';
import { jsonContains, type JsonCondition } from '../../core/internal-api/keys.ts';
import type { CheckedOptions } from '../options.ts';
import type { ListFilter } from '../../admin/operator/queries/list-filter.ts';
import type { DisplayedJob } from '../../admin/operator/redaction/displayed-job.ts';
import { valuesIn } from '../../admin/operator/redaction/json-text.ts';
import { withoutSecrets } from '../../admin/operator/redaction/secrets.ts';
import type { Candidate } from './candidate.ts';
import { excerptFinder, wholeExcerpt, type Excerpt } from './excerpts.ts';
import { metadataLabel, unquoted } from './quoting.ts';
import { searchTermsOf, type FieldTerm } from './search-terms.ts';

/**
 * One meaning of a search text. The database finds candidates by their stored values, and `match()` keeps those that
 * display the match. Otherwise a user could guess a secret character by character.
 */
export interface Lookup {
  readonly filter: ListFilter & JsonCondition;
  /** Returns the excerpt for the job's row, or true for a match without one. */
  match(job: Candidate): Promise<Excerpt | boolean>;
}

/** The lookups for a filter's `text`, the most exact first. */
export function lookupsFor(filter: ListFilter, options: CheckedOptions): Lookup[] {
  const { text, textIn: _, ...others } = filter;
  const { subjects = [], field, fragments } = text === undefined ? {} : searchTermsOf(text);
  const inJson: ListFilter = { ...others, textIn: options.redact === 'all' ? ['metadata'] : ['metadata', 'payload'] };

  return [
    ...subjects
      .filter(subject => subject === (filter.subject ?? subject))
      .map(subject => subjectLookup(others, subject)),
    ...(field === undefined ? [] : [fieldLookup(inJson, field)]),
    ...(fragments === undefined ? [] : [fragmentLookup(inJson, fragments)]),
    literalLookup(filter, options),
  ];
}

function subjectLookup(filter: ListFilter, subject: string): Lookup {
  return {
    filter: { ...filter, subject },
    match: async job => (await job.showsSubject(subject)) && wholeExcerpt('Subject', subject),
  };
}

function fieldLookup(filter: ListFilter, { keys, values }: FieldTerm): Lookup {
  const isKey = (key: string) =>
    keys.some(each =>
      each.startsWith('"') ? isSame(unquoted(each), key) : key.toLowerCase().includes(each.toLowerCase()),
    );
  const isValue = (json: string) => values.some(each => isSame(each, json));
  const groups = storedSpellings({ keys, values });

  return jsonLookup({ ...filter, text: commonWord(values) ?? ':' }, groups, ({ stored, payload, redact }) => {
    for (const [key, value] of Object.entries(stored.metadata)) {
      if (isKey(key) && isValue(JSON.stringify(value)) && redact(`${key}=${value}`) === `${key}=${value}`) {
        return wholeExcerpt('Metadata', metadataLabel(key, value, redact));
      }
    }
    for (const { key, start, end } of valuesIn(payload)) {
      if (key !== null && isKey(key) && isValue(payload.slice(start, end))) {
        return wholeExcerpt('Payload', `${JSON.stringify(key)}: ${payload.slice(start, end)}`);
      }
    }
    return false;
  });
}

/** The strings that stored JSON contains if it has the field: one of each group. */
function storedSpellings({ keys, values }: FieldTerm): ReadonlyArray<readonly string[]> {
  // The character after a number tells 42 from 420. In JSON that was stored with spaces, only `match()` does.
  const endings = values.flatMap(value =>
    value.startsWith('"') ? [`:${value}`, `: ${value}`] : [`:${value},`, `:${value}}`, `: ${value}`],
  );
  if (keys[0] === '') {
    return [endings];
  }

  const isWholeKey = keys[0]!.startsWith('"');
  return isWholeKey ? [keys.flatMap(key => endings.map(ending => key + ending))] : [keys, endings];
}

function isSame(a: string, b: string): boolean {
  return a.length === b.length && a.toLowerCase() === b.toLowerCase();
}

function fragmentLookup(filter: ListFilter, fragments: readonly string[]): Lookup {
  const finders = fragments.map(excerptFinder);

  return jsonLookup({ ...filter, text: commonWord(fragments) ?? fragments[0]![0]! }, [fragments], ({ payload }) => {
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
  groups: ReadonlyArray<readonly string[]>,
  find: (job: DisplayedJob) => Excerpt | false,
): Lookup {
  const matchers = groups.map(group => group.map(textMatcher));
  const meetsCondition = ({ stored }: DisplayedJob) => {
    const texts = [JSON.stringify(stored.metadata), stored.repairedPayload ?? stored.payload];
    return matchers.every(group => group.some(matches => texts.some(matches)));
  };

  return {
    filter: { ...filter, [jsonContains]: groups },
    match: async candidate => {
      const job = await candidate.displayed();
      return job !== null && meetsCondition(job) && find(job);
    },
  };
}

/** The filter as the admin API reads it: `text` is a substring of what is stored. */
export function literalLookup(filter: ListFilter, options: CheckedOptions): Lookup {
  if (filter.text === undefined) {
    return { filter, match: async () => true };
  }

  const hasText = textMatcher(filter.text);
  const findExcerpt = excerptFinder(filter.text);
  const findEscaped = excerptFinder(JSON.stringify(filter.text).slice(1, -1));
  const shows = (text?: string | null) => hasText(withoutSecrets(text ?? '', options));

  return {
    filter,
    match: async candidate => {
      const { id, state, uniqueKey, metadata, lastError, lastErrorMessage } = candidate.row;
      const inId = findExcerpt([['ID', withoutSecrets(id, options)]]);
      if (inId !== undefined) {
        return inId;
      }
      // The row of a failed job displays its error, so it needs no excerpt.
      if (state === 'failed' && shows(lastError) && shows(lastErrorMessage)) {
        return true;
      }

      const job = await candidate.displayed();
      if (job === null) {
        return false;
      }
      const inPayload = findEscaped([['Payload', job.payload]]);
      const isMatch =
        options.redact === 'none' ||
        inPayload !== undefined ||
        [uniqueKey, JSON.stringify(metadata), lastError].some(shows) ||
        [job.payload, job.redact(lastError ?? '')].some(hasText) ||
        Object.entries(metadata).some(entry => entry.some(hasText) && hasText(job.redact(entry.join('='))));
      return isMatch && (findExcerpt(displayedFields(job)) ?? inPayload ?? true);
    },
  };
}

function displayedFields({ stored, payload, redact }: DisplayedJob): Array<readonly [label: string, shown: string]> {
  return [
    ...Object.entries(stored.metadata).map(([key, value]) => ['Metadata', metadataLabel(key, value, redact)] as const),
    ['Payload', payload],
    ['Unique key', redact(stored.uniqueKey ?? '')],
    ['Error', redact(stored.lastError ?? '')],
  ];
}
