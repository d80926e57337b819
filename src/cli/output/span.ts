import { styleText } from 'node:util';
import { controlCharacters, escapeControlCharacters, unicodeEscape } from '../../core/input/invisible-characters.ts';
import type { Output } from '../terminal.ts';

type Style = 'bold' | 'dim' | 'red' | 'yellow' | 'green' | 'cyan';

/** A piece of a line. Control characters in its text are escaped, so only styles produce ANSI sequences. */
export type Span = string | { readonly text: string; readonly style: Style };

export function styled(style: Style, text: string): Span {
  return { text, style };
}

export function textOf(span: Span): string {
  return escapeControlCharacters(typeof span === 'string' ? span : span.text);
}

export function widthOfSpans(spans: readonly Span[]): number {
  return spans.reduce((sum, span) => sum + widthOf(textOf(span)), 0);
}

/** Escapes the spans' text and truncates them to a total width of `columns`. */
export function truncateSpans(spans: readonly Span[], columns: number): readonly Span[] {
  let left = columns;

  return spans.map(span => {
    const text = truncateTo(textOf(span), left);
    left -= widthOf(text);
    return typeof span === 'string' ? text : { ...span, text };
  });
}

/** Joins spans into one line, with colors if the output supports them. */
export function lineOf(spans: readonly Span[], { hasColors }: Output): string {
  return spans
    .map(span => {
      const text = textOf(span);
      return hasColors && typeof span !== 'string' && text !== '' ? styleText(span.style, text, forced) : text;
    })
    .join('')
    .trimEnd();
}

/** Skips Node's own color detection, because `hasColors` has already decided. */
const forced = { validateStream: false } as const;

const characters = new Intl.Segmenter('en', { granularity: 'grapheme' });
/** East Asian characters and emoji are two columns wide. */
const wide =
  /^(?:\p{Emoji_Presentation}|[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{20000}-\u{3fffd}])/u;
const ascii = /^[\x20-\x7e]*$/;

/** The display width of a string, in terminal columns. */
export function widthOf(text: string): number {
  if (ascii.test(text)) {
    return text.length;
  }

  return [...characters.segment(text)].reduce((sum, { segment }) => sum + (wide.test(segment) ? 2 : 1), 0);
}

/** Truncates a string to a display width of `columns`, ending it with `…`. */
export function truncateTo(text: string, columns: number): string {
  if (widthOf(text) <= columns) {
    return text;
  }

  let kept = '';
  let width = 0;
  for (const { segment } of characters.segment(text)) {
    width += widthOf(segment);
    if (width > columns - 1) {
      break;
    }
    kept += segment;
  }

  return columns < 1 ? '' : `${kept}…`;
}

/** Serializes a value as JSON that is safe to print on a terminal and parses back to the same value. */
export function terminalSafeJson(value: unknown, space?: number): string {
  const text = JSON.stringify(value, null, space);
  // Any raw line feed is formatting, because `stringify` has already escaped those inside strings.
  return text.replace(controlCharacters, character => (character === '\n' ? character : unicodeEscape(character)));
}
