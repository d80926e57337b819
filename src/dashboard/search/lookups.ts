import { jsonContains, textFinder, textMatcher, type JsonCondition } from '../../core/input/search.ts';
import type { JobSnapshot } from '../../index.ts';
import type { CheckedOptions } from '../options.ts';
import type { ListFilter } from '../queries/list-filter.ts';
import type { DisplayedJob } from '../redaction/displayed-job.ts';
import { valuesIn } from '../redaction/json-text.ts';
import { withoutSecrets } from '../redaction/secrets.ts';
import { metadataLabel, unquoted } from './quoting.ts';
import { searchTermsOf, type FieldTerm } from './search-terms.ts';

/**
 * One meaning of a search text. The database finds candidates by their stored values, and `match()` keeps those that
 * display the match. Otherwise a user could guess a secret character by character.
 */
export interface Lookup {
  readonly filter: ListFilter & JsonCondition;
  /** Returns the excerpt for the job's row, or true for a match without one. */
  match(job: DisplayedJob): Excerpt | boolean;
  /** Decides without loading the payload where the row alone can, and otherwise returns undefined. */
  matchRow?(job: JobSnapshot): Excerpt | boolean | undefined;
}

/** A match with its surroundings, cut from masked text. */
export interface Excerpt {
  readonly label: string;
  readonly before: string;
  readonly found: string;
  readonly after: string;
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
    match: job => job.stored.subject === subject && job.subject === subject && whole('Subject', subject),
    matchRow: job => (job.subject === subject ? undefined : false),
  };
}

function fieldLookup(filter: ListFilter, { keys, values }: FieldTerm): Lookup {
  const isKey = (key: string) =>
    keys.some(each =>
      each.startsWith('"') ? isSame(unquoted(each), key) : key.toLowerCase().includes(each.toLowerCase()),
    );
  const isValue = (json: string) => values.some(each => isSame(each, json));
  // The character after a number tells 42 from 420. JSON that was stored with spaces is left to `isValue()`.
  const ends = values.flatMap(value => [
    ...(value.startsWith('"') ? [`:${value}`] : [`:${value},`, `:${value}}`]),
    `: ${value}`,
  ]);
  const groups = keys[0]!.startsWith('"')
    ? [keys.flatMap(key => ends.map(end => key + end))]
    : keys[0] === ''
      ? [ends]
      : [keys, ends];

  return jsonLookup({ ...filter, text: commonWord(values) ?? ':' }, groups, ({ stored, payload, redact }) => {
    for (const [key, value] of Object.entries(stored.metadata)) {
      if (isKey(key) && isValue(JSON.stringify(value)) && redact(`${key}=${value}`) === `${key}=${value}`) {
        return whole('Metadata', metadataLabel(key, value, redact));
      }
    }
    for (const { key, start, end } of valuesIn(payload)) {
      if (key !== null && isKey(key) && isValue(payload.slice(start, end))) {
        return whole('Payload', `${JSON.stringify(key)}: ${payload.slice(start, end)}`);
      }
    }
    return false;
  });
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
function jsonLookup(filter: ListFilter, groups: ReadonlyArray<readonly string[]>, match: Lookup['match']): Lookup {
  const matchers = groups.map(group => group.map(textMatcher));
  const isCandidate = ({ stored }: DisplayedJob) => {
    const texts = [JSON.stringify(stored.metadata), stored.repairedPayload ?? stored.payload];
    return matchers.every(group => group.some(matches => texts.some(matches)));
  };

  return { filter: { ...filter, [jsonContains]: groups }, match: job => isCandidate(job) && match(job) };
}

/** The filter as the admin API reads it: `text` is a substring of what is stored. */
export function literalLookup(filter: ListFilter, options: CheckedOptions): Lookup {
  if (filter.text === undefined) {
    return { filter, match: () => true, matchRow: () => true };
  }

  const [hasText, find] = [textMatcher(filter.text), excerptFinder(filter.text)];
  const shows = (text?: string | null) => hasText(withoutSecrets(text ?? '', options));

  return {
    filter,
    matchRow: ({ id, lastError, lastErrorMessage, state }) => {
      return (
        find([['ID', withoutSecrets(id, options)]]) ??
        ((state === 'failed' && [lastError, lastErrorMessage].every(shows)) || undefined)
      );
    },
    match: ({ stored: { uniqueKey, metadata, lastError }, payload, redact }) => {
      const error = redact(lastError ?? '');
      const isMatch =
        options.redact === 'none' ||
        [uniqueKey, JSON.stringify(metadata), lastError].some(shows) ||
        [payload, error].some(hasText);
      const labels = Object.entries(metadata).map(
        ([key, value]) => ['Metadata', metadataLabel(key, value, redact)] as const,
      );

      return (
        isMatch &&
        (find([...labels, ['Payload', payload], ['Unique key', redact(uniqueKey ?? '')], ['Error', error]]) ?? true)
      );
    },
  };
}

const contextLength = 30;
const maxFoundLength = 120;

/** Returns a function that cuts an excerpt from the first field that contains `text`. */
function excerptFinder(text: string) {
  const indexIn = textFinder(text);

  return (fields: ReadonlyArray<readonly [label: string, shown: string]>): Excerpt | undefined => {
    for (const [label, shown] of fields) {
      const start = indexIn(shown);
      const end = start + text.length;
      if (start >= 0) {
        return {
          ...whole(label, shown.slice(start, end)),
          before: tail(shown.slice(0, start)),
          after: head(shown.slice(end), contextLength),
        };
      }
    }
    return undefined;
  };
}

function whole(label: string, found: string): Excerpt {
  return { label, before: '', found: head(found, maxFoundLength), after: '' };
}

function head(text: string, length: number): string {
  return text.length > length ? `${text.slice(0, length).replace(/\p{Cs}$/u, '')}…` : text;
}

function tail(text: string): string {
  return text.length > contextLength ? `…${text.slice(-contextLength).replace(/^\p{Cs}/u, '')}` : text;
}
