/** The number of leading characters of a message that are compared. */
const comparedLength = 300;
const uuid = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/gi;
const wordWithDigits = /[\p{L}\p{N}]*\p{N}[\p{L}\p{N}]*/gu;
/** Matches adjacent placeholders, so that `10.0.0.7:5432` counts as one number. */
const severalInARow = /…(?:[-.,:;_/+]*…)+/g;
/** A word up to this length with a single number in it counts as a name, such as `S3Error`. */
const longestName = 15;

/** Replaces the numbers and ids in a message, so that errors with one cause match: `connect ECONNREFUSED …`. */
export function errorPattern(message: string): string {
  return message
    .slice(0, comparedLength)
    .replace(uuid, '…')
    .replace(wordWithDigits, word => (isName(word) ? word.replace(/\p{N}+/gu, '…') : '…'))
    .replace(severalInARow, '…');
}

function isName(word: string): boolean {
  return word.length <= longestName && /^\p{L}+\p{N}+\p{L}*$/u.test(word);
}
