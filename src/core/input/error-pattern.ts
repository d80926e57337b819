import { comparedLength, errorSummary } from './error-summary.ts';

/**
 * What the dead letters of a group have in common: the summary of a stored error, without its numbers and ids.
 *
 * @param mask runs first, because removing the numbers can remove what marks a secret
 */
export function groupPattern(error: string, mask: (line: string) => string = line => line): string {
  return errorSummary(error, line => errorPattern(withFirstIssue(mask(line).slice(0, comparedLength))));
}

/** The library's errors for an invalid payload list several issues: see `describeIssues()`. */
function withFirstIssue(line: string): string {
  return line
    .replace(/(does not fit the schema: .*?); .*/, '$1')
    .replace(/(match the schema of its definition \(.*?); .*/, '$1).');
}

const uuid = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/gi;

/** The lookbehind keeps a word without digits from being scanned again from each of its letters. */
const wordWithDigits = /(?<![\p{L}\p{N}])\p{L}*\p{N}[\p{L}\p{N}]*/gu;

/** Matches adjacent placeholders, so that `10.0.0.7:5432` counts as one number. */
const severalInARow = /…(?:[-.,:;_/+]*…)+/g;

/**
 * A word up to this length with one run of digits is a name, not an id, and keeps its letters: `S3Error` becomes
 * `S…Error`.
 */
const longestName = 15;

/** A number that `HTTP`, `status` or the like marks as an HTTP status code, which tells causes apart. */
const statusCode =
  /(?<=\b(?:HTTP(?:\/[\d.]{1,3}| error)?|status(?:[ _]?code)?|response code|responded with)["']?[ :=]{1,3})([1-5]\d\d)(?![\p{L}\p{N}]|[-.,:/]\p{N})/iu;

/**
 * Replaces the numbers and ids in a message, so that errors with one cause match: `connect ECONNREFUSED …`. HTTP status
 * codes stay.
 */
export function errorPattern(message: string): string {
  return message
    .slice(0, comparedLength)
    .replace(uuid, '…')
    .split(statusCode)
    .map((part, index) => (index % 2 === 1 ? part : withoutNumbers(part)))
    .join('');
}

function withoutNumbers(text: string): string {
  return text
    .replace(wordWithDigits, word => (isName(word) ? word.replace(/\p{N}+/gu, '…') : '…'))
    .replace(severalInARow, '…');
}

function isName(word: string): boolean {
  return word.length <= longestName && /^\p{L}+\p{N}+\p{L}*$/u.test(word);
}
