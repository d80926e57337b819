import { textFinder } from '../../core/input/search.ts';

/** A match with its surroundings, cut from masked text. */
export interface Excerpt {
  readonly label: string;
  readonly before: string;
  readonly found: string;
  readonly after: string;
}

const contextLength = 30;
const maxFoundLength = 120;

/** Returns a function that cuts an excerpt from the first field that contains `text`. */
export function excerptFinder(text: string) {
  const indexIn = textFinder(text);

  return (fields: ReadonlyArray<readonly [label: string, shown: string]>): Excerpt | undefined => {
    for (const [label, shown] of fields) {
      const start = indexIn(shown);
      const end = start + text.length;
      if (start >= 0) {
        return {
          ...wholeExcerpt(label, shown.slice(start, end)),
          before: tail(shown.slice(0, start)),
          after: head(shown.slice(end), contextLength),
        };
      }
    }
    return undefined;
  };
}

export function wholeExcerpt(label: string, found: string): Excerpt {
  return { label, before: '', found: head(found, maxFoundLength), after: '' };
}

function head(text: string, length: number): string {
  return text.length > length ? `${text.slice(0, length).replace(/\p{Cs}$/u, '')}…` : text;
}

function tail(text: string): string {
  return text.length > contextLength ? `…${text.slice(-contextLength).replace(/^\p{Cs}/u, '')}` : text;
}
