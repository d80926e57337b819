/** Markup that is safe to send. Only the `html` tag creates it, so a string can't become markup by mistake. */
export class Html {
  readonly #markup: string;

  private constructor(markup: string) {
    this.#markup = markup;
  }

  toString(): string {
    return this.#markup;
  }

  /** Only for use by `html`. */
  static fromTemplate(strings: TemplateStringsArray, values: readonly Content[]): Html {
    return new Html(strings.reduce((markup, string, index) => markup + markupOf(values[index - 1]) + string));
  }
}

/** A value that can be interpolated into a template. Null, undefined and false render as nothing. */
export type Content = Html | string | number | null | undefined | false | readonly Content[];

/**
 * A template tag that escapes its values, for element content and quoted attributes. Arrays are concatenated.
 *
 * ```ts
 * html`<a href="${href}">${job.id}</a>`
 * ```
 */
export function html(strings: TemplateStringsArray, ...values: readonly Content[]): Html {
  return Html.fromTemplate(strings, values);
}

/**
 * Renders untrusted text, from the database or a user. `<bdi>` isolates its text direction, and invisible and
 * bidirectional control characters are shown as code points.
 */
export function untrustedText(text: string): Html {
  const parts = text.split(invisibleCharacters);
  return html`<bdi>${parts.map((part, index) => (index % 2 === 0 ? part : html`<span class="unseen">${codePointLabel(part)}</span>`))}</bdi>`; // prettier-ignore
}

/** Like `untrustedText()`, but returns plain text, for titles and `<option>` elements, which can't contain tags. */
export function untrustedPlainText(text: string): string {
  return text.replace(invisibleCharacters, found => `[${codePointLabel(found)}]`);
}

/** Restores the characters that `untrustedText()` shows as code points, in text that was copied from a page. */
export function withInvisibleCharacters(text: string): string {
  return text.replace(/U\+([\dA-F]{4})/g, (label, code: string) => {
    const character = String.fromCharCode(parseInt(code, 16));
    return character.search(invisibleCharacters) === 0 ? character : label;
  });
}

/** Control characters (except tab and line breaks), bidirectional controls, and zero-width characters. */
const invisibleCharacters =
  /([\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u009f\u00ad\u061c\u180e\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\ufeff])/g;

function codePointLabel(character: string): string {
  return `U+${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`;
}

function markupOf(value: Content): string {
  if (value === null || value === undefined || value === false) {
    return '';
  }
  if (value instanceof Html) {
    return value.toString();
  }

  return typeof value === 'object' ? value.map(markupOf).join('') : escaped(String(value));
}

function escaped(text: string): string {
  return text.replace(/[&<>"']/g, character => `&#${character.charCodeAt(0)};`);
}
