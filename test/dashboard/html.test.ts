import { describe, expect, test } from '@jest/globals';
import { html, untrustedPlainText, untrustedText } from '../../src/dashboard/html.ts';

describe('a template', () => {
  test('escapes values between tags and in attributes', () => {
    const value = `"><script>alert('1')</script>&`;

    expect(html`<a title="${value}">${value}</a>`.toString()).not.toMatch(/<script|'1'|&$/);
    expect(html`${value}`.toString()).toBe('&#34;&#62;&#60;script&#62;alert(&#39;1&#39;)&#60;/script&#62;&#38;');
  });

  test('embeds other templates unchanged, and joins arrays', () => {
    const items = ['a', '<b>'].map(text => html`<i>${text}</i>`);

    expect(html`<p>${items}</p>`.toString()).toBe('<p><i>a</i><i>&#60;b&#62;</i></p>');
  });

  test('omits empty values, but not zero', () => {
    expect(html`[${null}${undefined}${false}${''}${0}]`.toString()).toBe('[0]');
  });

  test('no object can pass as markup', () => {
    const forged = { toString: () => '<b>' } as unknown as string;

    expect(html`${JSON.parse('["<b>"]') as string[]}`.toString()).toBe('&#60;b&#62;');
    expect(() => html`${forged}`.toString()).toThrow(TypeError);
  });
});

describe('stored text', () => {
  test('is isolated for bidirectional text, and shows direction control characters', () => {
    expect(untrustedText('a\u202eb').toString()).toBe('<bdi>a<span class="unseen">U+202E</span>b</bdi>');
    expect(untrustedPlainText('a\u202eb\u0000')).toBe('a[U+202E]b[U+0000]');
  });

  test('keeps lines, tabs, accents and joined emoji', () => {
    const text = 'é\tline\nשלום 👩‍💻';

    expect(untrustedText(text).toString()).toBe(`<bdi>${text}</bdi>`);
  });
});
