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

const separator = String.raw`["']?[ :=#([]{1,3}["']?`;
const answered = 'answered|responded|replied|returned';
/** After any other word, a code may be an id, as in `product code 48211`. */
const codeKinds = `err(?:or)?|status|http|smtp|grpc|unexpected|exit|response|result|return|reason|declined?|(?:${answered}|declined|rejected|failed|exited|closed) with`;
const units = 'ms|seconds|bytes|rows|items|records|results|cents|usd|eur|gbp|chf';

/** A number that the word before it marks as a status or an error code, which tells causes apart. */
const code = new RegExp(
  String.raw`(?=-?[a-z]{0,2}\d)(${[
    String.raw`(?<=\b(?:HTTP(?:\/[\d.]{1,3}| error)?|status|responded with)${separator})[1-5]\d\d`,
    String.raw`(?<=(?:(?:${answered})(?: with)?(?: an?)?|failed with|response|error|exception)${separator})[45]\d\d`,
    String.raw`(?<=failed \()[45]\d\d(?=\))`,
    String.raw`(?<=(?:(?:${codeKinds})[ _-]?code|errno|SQLSTATE)${separator})-?[a-z]{0,2}\d[\da-z]{0,6}`,
    String.raw`(?<=(?<![\p{L}\p{N}][ _-]?)code${separator})-?[a-z]{0,2}\d[\da-z]{0,4}`,
    String.raw`(?<=\bwith code${separator})\d\d?`,
  ].join('|')})(?![\p{L}\p{N}]|[-.,:/]\p{N}| (?:${units})\b)`,
  'iu',
);

/**
 * Replaces the numbers and ids in a message, so that errors with one cause match: `connect ECONNREFUSED …`. Statuses and
 * error codes stay.
 */
export function errorPattern(message: string): string {
  return message
    .slice(0, comparedLength)
    .replace(uuid, '…')
    .split(code)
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
