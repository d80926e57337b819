/**
 * For each character of a search text, the characters that match it in a string whose ASCII letters are in lower case.
 * A database's own case folding depends on its locale, and SQLite's covers only ASCII, so the other letters are listed.
 */
export function caseVariants(text: string): ReadonlyArray<readonly string[]> {
  return [...text].map(character => (isAscii(character) ? [character.toLowerCase()] : variantsOf(character)));
}

/** The variants of a text as a regular expression, in the syntax that JavaScript and PostgreSQL share. */
export function regExpSource(text: string): string {
  const source = caseVariants(text)
    .map(each => (each.length > 1 ? `(?:${each.join('|')})` : each[0]!.replace(/[$()*+.?[\\\]^{|}]/, '\\$&')))
    .join('');

  // LATIN1 has `ß` and `ÿ` but not their capitals, and PostgreSQL rejects a statement that its encoding can't represent.
  return source.replaceAll('ẞ', '\\u1e9e').replaceAll('Ÿ', '\\u0178');
}

/** Returns a predicate for the strings that contain `text`, ignoring case exactly as the SQL stores do. */
export function textMatcher(text: string): (searched: string) => boolean {
  const indexIn = textFinder(text);
  return searched => indexIn(searched) >= 0;
}

/** Like `textMatcher()`, but the function returns the index of the first match, or -1. */
export function textFinder(text: string): (searched: string) => number {
  const pattern = new RegExp(regExpSource(text));
  return searched => searched.replace(/[A-Z]+/g, letters => letters.toLowerCase()).search(pattern);
}

/** Letters with a form that `toLowerCase()` and `toUpperCase()` don't reach from the others. */
const irregular = ['σςΣ', 'ßẞ'];

function variantsOf(character: string): readonly string[] {
  const lower = character.toLowerCase();
  // The upper case of `µ` or `ı` belongs to another letter.
  const forms = [character, lower, character.toUpperCase()].filter(form => form.toLowerCase() === lower);

  return [...new Set(irregular.find(letters => letters.includes(character)) ?? forms)].filter(
    form => [...form].length === 1 && !isAscii(form),
  );
}

function isAscii(character: string): boolean {
  return character < '\x80';
}

const uuid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

/**
 * Looks up a job id that was typed or pasted: without the spaces around it and, if that finds nothing, a UUID in lower
 * case. Ids are case-sensitive, so an exact match always wins.
 */
export async function findByTypedId<T>(
  typed: string,
  find: (id: string) => Promise<readonly T[]>,
): Promise<readonly T[]> {
  const id = typed.trim();
  const found = /^[\x21-\x7e]{1,128}$/.test(id) ? await find(id) : [];

  return found.length === 0 && uuid.test(id) && id !== id.toLowerCase() ? find(id.toLowerCase()) : found;
}
