import type { RedactOptions } from './options.ts';
import { mask, minSecretLength, withMasks, type Span } from './quoted-values.ts';
import { withoutColors } from './secrets.ts';

const errorClass = /^(?:caused by: )?[A-Za-z]*(?:Error|Exception): /;
const stackFrame = /^ {4}at [^"]*:\d+:\d+\)?$/;
/** An apostrophe within a word opens no quotation. One that isn't closed takes the rest of the line. */
const quotation = /"(?:\\.|[^"])*"?|(?<![\p{L}\d])'.*?(?:'(?![\p{L}\d])|$)|`[^`]*`?|[“„‘«].*?(?:[”“’»]|$)/gu;
/** Longer words are rare in a sentence, and common among generated passwords. */
const plainWord =
  /^\(?(?:\p{Lu}?\p{Ll}{1,14}(?:['’](?:t|s))?|\p{Lu}{1,3}|E(?:CONN[A-Z]+|TIMEDOUT|NOTFOUND|PIPE))\)?[.,:;]?$/u;

/**
 * Hides whatever could be a value in an error whose message's content is only partly known. Its class, plain words and
 * stack frames remain. With `'all'` or a function, any word may be hidden in the content, so only the class remains.
 *
 * @param maskKnown masks the secrets of the known part
 */
export function withoutPossibleValues(
  error: string,
  { redact }: RedactOptions,
  maskKnown: (text: string) => string,
): string {
  if (redact !== 'secrets') {
    return redact === 'none' ? error : `${errorClass.exec(error)?.[0] ?? ''}${mask}`;
  }

  return withoutColors(maskKnown(error)).replace(/.+/g, line => {
    const label = errorClass.exec(line)?.[0] ?? '';
    return stackFrame.test(line) ? line : label + plainWordsOf(line.slice(label.length));
  });
}

/** A long mix of cases and digits, as in a generated token. A UUID, a ULID or a hash has one case. */
const tokenLike = /(?<![\w-])(?=[\w-]*[a-z])(?=[\w-]*[A-Z])(?=[\w-]*\d)[\w-]{16,}/g;

/** Like `withoutPossibleValues()`, for a key. It is mostly ids, and stays usable as a filter unless it looks like a token. */
export function withoutPossibleTokens(key: string, { redact }: RedactOptions): string {
  return redact === 'none' ? key : redact === 'secrets' ? key.replace(tokenLike, mask) : mask;
}

/** Adjacent values count as one, because a card number or an IBAN is written in short groups. */
function plainWordsOf(line: string): string {
  const text = line.replace(quotation, mask);
  const values: Span[] = [];
  for (const { 0: word, index } of text.matchAll(/\S+/g)) {
    if (plainWord.test(word)) continue;
    const start = values.at(-1)?.end === index - 1 ? values.pop()!.start : index;
    values.push({ start, end: index + word.length });
  }

  return withMasks(
    text,
    values.filter(({ start, end }) => end - start >= minSecretLength),
  );
}
