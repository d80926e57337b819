import { html, type Html } from './html.ts';

export interface Bar {
  /** The bar's tooltip, including its numbers. */
  readonly title: string;
  readonly value: number;
  /** The part of `value` that failed. */
  readonly bad: number;
}

const height = 64;
const step = 10;
const gap = 2;

/** A bar chart that fills the available width. @param summary the text alternative for screen readers */
export function barChart(bars: readonly Bar[], summary: string): Html {
  const most = Math.max(1, ...bars.map(({ value }) => value));
  const lengthOf = (value: number) => (value === 0 ? 0 : Math.max(2, Math.round((value / most) * height)));
  const rect = (index: number, from: number, length: number, kind: string) =>
    length > 0 && html`<rect class="${kind}" x="${index * step}" y="${height - from - length}" width="${step - gap}" height="${length}" />`; // prettier-ignore

  return html`<svg class="chart" viewBox="0 0 ${bars.length * step - gap} ${height}" preserveAspectRatio="none" role="img" aria-label="${summary}">
    ${bars.map(({ title, value, bad }, index) => {
      const badLength = lengthOf(bad);
      return html`<g>
        <title>${title}</title>
        <rect class="back" x="${index * step}" y="${height - 2}" width="${step - gap}" height="2" />
        ${rect(index, badLength, Math.max(0, lengthOf(value) - badLength), 'started')} ${rect(index, 0, badLength, 'bad')}
      </g>`;
    })}
  </svg>`; // prettier-ignore
}
