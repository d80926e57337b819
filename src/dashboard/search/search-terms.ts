import { withInvisibleCharacters } from '../html.ts';
import { unquoted } from './quoting.ts';

/** A field of a payload or of metadata, with its whole value. */
export interface FieldTerm {
  /** The ways in which JSON may spell the key, with quotes. Absent for any key. */
  readonly keys?: readonly string[];
  /** The ways in which JSON may spell the value, such as `42` and `"42"`. */
  readonly values: readonly string[];
  /** The subject that the text also stands for. */
  readonly subject?: string;
}

/** What a search text can mean, besides itself. Pages display JSON and metadata differently from how they are stored. */
export interface SearchTerms {
  readonly subjects: readonly string[];
  readonly field?: FieldTerm;
  /** The stored spellings of a piece of indented JSON other than one field, such as `"lines": [`. */
  readonly fragments?: readonly string[];
}

const maxTextLength = 1000;
const maxSubjectLength = 255;

/**
 * Unicode isn't normalized: `é` doesn't match `e` with a combining accent, nor a space a no-break space.
 *
 * @param text trimmed
 */
export function searchTermsOf(text: string): SearchTerms {
  // The search for the text itself rejects these.
  if (text.includes('\0') || text.length > maxTextLength) {
    return { subjects: [] };
  }

  const [, noun, id] = nounAndId.exec(text) ?? [];
  const typed = [unquoted(text), withInvisibleCharacters(unquoted(text))];
  const subjects = distinct(noun === undefined ? typed : [...typed, `${noun}:${id}`, `${noun.toLowerCase()}:${id}`]);

  return {
    subjects: subjects.filter(subject => /^[^\0\p{Cs}]+$/u.test(subject) && subject.length <= maxSubjectLength),
    ...(noun === undefined ? jsonTermsOf(text) : { field: idFieldOf(noun, id!) }),
  };
}

/** Only these keys hold an order's id: `orderTotal` and `sortOrder` don't. */
function idFieldOf(noun: string, id: string): FieldTerm {
  return { keys: [`"${noun}"`, `"${noun}Id"`, `"${noun}_id"`], values: valuesOf(id), subject: `${noun}:${id}` };
}

/** `customer 42`, `Order #77`, `user ada@example.org` and `customerId: 42`. */
const nounAndId = /^(\p{L}[\p{L}\d_.-]*)(?:\s*[:#]\s*|\s+(?=\S*[\d@]))([^\s=]+)$/u;

/** Word processors and chat programs replace straight quotes, and JavaScript logs use single ones. */
const quoted = String.raw`"(?:[^"\\]|\\.)*"|[“”„].*?[“”]|['‘’].*?['‘’]`;
const scalar = String.raw`-?\d[\d.eE+-]*|true|false|null`;
const jsonField = new RegExp(String.raw`^(${quoted})\s*:\s*(${quoted}|${scalar})\s*,?$`, 'is');
const assignment = new RegExp(String.raw`^(${quoted}|[^="[{“”„][^=]*?)\s*=\s*(.*)$`, 's');
const wholeQuoted = new RegExp(`^(?:${quoted})$`, 's');
const wholeScalar = new RegExp(`^(?:${scalar})$`, 'i');

function jsonTermsOf(text: string): Omit<SearchTerms, 'subjects'> {
  const [, key, value] = jsonField.exec(text) ?? assignment.exec(text) ?? [];
  if (key !== undefined) {
    return { field: { keys: stringsOf(key), values: valuesOf(value!) } };
  }
  if (/^#?\d+$/.test(text)) {
    return { field: { values: valuesOf(text.replace('#', '')) } };
  }

  const fragments = /^["“”„[{]/.test(text)
    ? distinct([compactedFragment(text), text].flatMap(spellingsOf)).filter(each => each !== text)
    : [];
  return fragments.length > 0 ? { fragments } : {};
}

/** Metadata has only strings, so a number also stands for its digits. A comma may belong to the value or follow it. */
function valuesOf(typed: string): string[] {
  const bare = typed.replace(/(?<=.),$/s, '');
  // The other quotes may be part of a metadata value, which is displayed without any.
  const verbatim = typed.startsWith('"') ? [] : spellingsOf(JSON.stringify(typed));

  return distinct([...(wholeScalar.test(bare) ? [bare] : []), ...stringsOf(bare), ...verbatim]);
}

function stringsOf(typed: string): string[] {
  if (!wholeQuoted.test(typed)) {
    return spellingsOf(JSON.stringify(typed));
  }

  const content = typed.slice(1, -1);
  const json = `"${content}"`;
  const strings = unquoted(json) === json ? [JSON.stringify(content)] : [json, JSON.stringify(unquoted(json))];
  return distinct(strings.flatMap(spellingsOf));
}

/** The last string may lack its end, because a text field cuts off a long line. */
function compactedFragment(text: string): string {
  const straight = text.includes('"') ? text : text.replace(/[“”„]/g, '"');
  return straight.replace(/("(?:[^"\\]|\\.)*"?)|\s+|,$/gs, '$1');
}

/** `U+200B` is how a page displays that character, but a value may also contain these letters. */
function spellingsOf(json: string): string[] {
  const restored = withInvisibleCharacters(json).replace(/\p{Cc}/gu, found => JSON.stringify(found).slice(1, -1));
  return distinct([json, restored]);
}

function distinct(texts: readonly string[]): string[] {
  return [...new Set(texts)];
}
