export const mask = '‹hidden›';

/** A part of a text, without the character at `end`. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

/** Anything shorter could occur in any sentence. */
export const minSecretLength = 4;
/** The start of a secret with this length is no coincidence, whatever follows it. */
const distinctiveLength = 16;
/** What follows a cut: the end of the text, a line or a quotation, an ellipsis, or half a surrogate pair. */
const afterCut = /^(?:$|[\r\n\ufffd]|["'](?! ?[:=])| ?…|\\ud)/;
/** Each costs a search of all secrets. An error has about one per cause. */
const maxEllipses = 100;

/**
 * Finds the secrets in a text, and what remains of them where it was cut. Errors are cut when they are stored,
 * before any mask.
 */
export function quotedValues(text: string, secrets: readonly string[]): Span[] {
  const tails = Array.from(text.matchAll(/ … /g), ({ index }) => index + 3).slice(0, maxEllipses);
  // One flag per character bounds the memory, however many secrets overlap.
  let isHidden: Uint8Array | undefined;
  const hide = (start: number, length: number) => {
    if (length >= minSecretLength) (isHidden ??= new Uint8Array(text.length + 1)).fill(1, start, start + length);
  };

  for (const secret of secrets) {
    findStarts(text, secret, hide);
    for (const start of tails) hide(start, longestPart(text, start, secret));
  }

  return isHidden === undefined ? [] : spansOf(isHidden);
}

/** Finds the whole secret, and its start before a cut. */
function findStarts(text: string, secret: string, hide: (start: number, length: number) => void): void {
  const head = secret.slice(0, minSecretLength);
  const first = text.indexOf(head);
  if (first < 0) return;

  for (let at = text.indexOf(secret, first); at >= 0; at = text.indexOf(secret, at + secret.length)) {
    hide(at, secret.length);
  }
  for (let at = first; at >= 0;) {
    const length = commonLength(text, at, secret, 0);
    const isPart = length >= distinctiveLength || isBeforeCut(text, at, at + length);
    if (isPart) hide(at, length);
    at = text.indexOf(head, at + (isPart ? length : 1));
  }
}

/** A short text or quotation isn't cut, so a word that is all of one only resembles a secret. */
function isBeforeCut(text: string, start: number, end: number): boolean {
  const isQuoted = text[start - 1] === text[end] && /["']/.test(text[end] ?? '');
  return start > 0 && !isQuoted && afterCut.test(text.slice(end, end + 3));
}

/** How many characters of the text, from `start`, occur anywhere in the secret. */
function longestPart(text: string, start: number, secret: string): number {
  let length = 0;
  for (let at = 0; start + length < text.length; at++) {
    at = secret.indexOf(text.slice(start, start + length + 1), at);
    if (at < 0) break;
    length = commonLength(text, start, secret, at);
  }

  return length;
}

function commonLength(text: string, start: number, secret: string, offset: number): number {
  let length = 0;
  while (start + length < text.length && text[start + length] === secret[offset + length]) length++;

  return length;
}

/** @param isHidden ends with a 0 */
function spansOf(isHidden: Uint8Array): Span[] {
  const spans: Span[] = [];
  for (let start = isHidden.indexOf(1); start >= 0; start = isHidden.indexOf(1, spans.at(-1)!.end)) {
    spans.push({ start, end: isHidden.indexOf(0, start) });
  }

  return spans;
}

/** Replaces each span with a mask. Overlapping spans share one. */
export function withMasks(text: string, spans: readonly Span[], replacement = mask): string {
  const visible: string[] = [];
  let offset = 0;
  for (const { start, end } of spans.toSorted((a, b) => a.start - b.start)) {
    if (start >= offset) visible.push(text.slice(offset, start));
    offset = Math.max(offset, end);
  }

  return [...visible, text.slice(offset)].join(replacement);
}
