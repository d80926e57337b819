import { styleText } from 'node:util';
import type { Output } from '../terminal.ts';
import { escapeControlCharacters } from './control-characters.ts';
import { truncateTo, widthOf } from './width.ts';

export type Style = 'bold' | 'dim' | 'red' | 'yellow' | 'green' | 'cyan';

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
