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
