import { randomNumbers } from '../../support/random.ts';

/** Pieces of text that mean something to HTML, URLs, SQL, JSON, `String.replace()` or Unicode. */
export const fragments = [
  '<script>', '</textarea>', '</title>', '<img src=x onerror=y>', '<!--', '" autofocus="', "' id='", '&amp;', '&#60;', '`', '${x}',
  '%', '%2F', '_', '?', '#', '+', '=', '--', ';', '\\', '\\u0041', '{', '}', '[', ']', ',', ':', '~0', '/', '$&', '$1', '__proto__',
  ' ', '\t', '\u001b', '\u0085', '\u00a0', '\u200b', '\u202e', '\u2028', '\ufeff', 'e\u0301', 'İ', 'שלום', '漢', '😀',
]; // prettier-ignore

/** Literals that `JSON.parse()` followed by `JSON.stringify()` would change, among ordinary ones. */
const literals = [
  'null', 'true', 'false', '0', '-0', '1.50', '-1E+2', '2e-999', '1e999', '9007199254740993',
  '""', '"\\u0000"', '"\\ud800"', '"\\/"', '"\\b\\f\\n\\r"', '"\\\\"', '"\\""',
]; // prettier-ignore

/** Generates the same texts for the same seed. */
export class RandomTexts {
  readonly #next: () => number;

  constructor(seed: number) {
    this.#next = randomNumbers(seed);
  }

  text(): string {
    return Array.from({ length: 1 + this.#below(8) }, () => this.#oneOf(fragments)).join('');
  }

  /** One JSON text, without and with whitespace between its tokens. */
  json(): { readonly compact: string; readonly spaced: string } {
    const tokens = this.#value(4);
    const space = () => this.#oneOf(['', '', ' ', '\n', '\r\n', '\t']);

    return { compact: tokens.join(''), spaced: space() + tokens.map(token => token + space()).join('') };
  }

  #value(depth: number): string[] {
    switch (this.#below(depth === 0 ? 2 : 5)) {
      case 0:
        return [this.#oneOf(literals)];
      case 1:
        return [JSON.stringify(this.text())];
      case 2:
        return ['[', ...this.#list(() => this.#value(depth - 1)), ']'];
      default: {
        // Few keys, so that some repeat.
        const key = () => JSON.stringify(this.#oneOf(['', 'a', 'payload', this.text()]));
        return ['{', ...this.#list(() => [key(), ':', ...this.#value(depth - 1)]), '}'];
      }
    }
  }

  #list(item: () => string[]): string[] {
    return Array.from({ length: this.#below(4) }, (_, index) => [...(index > 0 ? [','] : []), ...item()]).flat();
  }

  #oneOf(choices: readonly string[]): string {
    return choices[this.#below(choices.length)]!;
  }

  #below(limit: number): number {
    return Math.floor(this.#next() * limit);
  }
}
