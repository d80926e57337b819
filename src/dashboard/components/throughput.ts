import type { Statistics } from '../../index.ts';
import { html, type Content, type Html } from '../html.ts';
import { propertyList } from './elements.ts';
import { clockTime } from './time.ts';
import { duration, numberText } from '../../admin/operator/format.ts';

/** The throughput card for the last three hours: started attempts, failed jobs, wait time and run time. */
export function throughput({ total, periods }: Statistics, now: Date): Html {
  const bars = periods.map(({ since, started, failed }) => ({
    title: `${since.toISOString().slice(11, 16)} UTC: ${numberText(started)} ${started === 1 ? 'attempt' : 'attempts'}, ${numberText(failed)} failed`,
    value: Math.max(started, failed),
    failed,
  }));
  const peak = Math.max(...periods.map(({ started }) => started));
  const summary = `Attempts per five minutes: ${numberText(total.started)} in total, ${numberText(peak)} at the peak.`; // prettier-ignore

  return html`<section class="card">
    <h2>Last 3 hours</h2>
    ${propertyList([
      [html`<span class="key">Attempts</span>`, numberText(total.started)],
      [html`<span class="key failures">Failed permanently</span>`, total.failed === 0 ? 'none' : `${numberText(total.failed)} · ${percent(total.failed, total.started)}`],
      ['Median wait time', percentiles(total.waitMs)],
      ['Median run time', percentiles(total.runMs)],
    ])}
    ${barChart(bars, summary)}
    <p class="ends quiet"><span>${clockTime(periods[0]!.since, 'minute')}</span><span>peak: ${numberText(peak)} in 5 min</span><span>${clockTime(now, 'minute')}</span></p>
  </section>`; // prettier-ignore
}

function percentiles({ p50, p95 }: Statistics['total']['waitMs']): Content {
  return p50 !== null && html`${duration(p50)} ${p95 !== null && html`<span class="quiet">· p95 ${duration(p95)}</span>`}`; // prettier-ignore
}

function percent(part: number, all: number): string {
  return `${Number(((part / Math.max(part, all, 1)) * 100).toPrecision(2))} %`;
}

interface Bar {
  /** The bar's tooltip, including its numbers. */
  readonly title: string;
  readonly value: number;
  /** The number of permanently failed jobs, drawn as the bottom part of the bar. */
  readonly failed: number;
}

const height = 64;
const step = 10;
const gap = 2;

/** A bar chart that fills the available width. @param summary the text alternative for screen readers */
function barChart(bars: readonly Bar[], summary: string): Html {
  const maxValue = Math.max(1, ...bars.map(({ value }) => value));
  const lengthOf = (value: number) => (value === 0 ? 0 : Math.max(2, Math.round((value / maxValue) * height)));
  const rect = (index: number, from: number, length: number, kind: string) =>
    length > 0 && html`<rect class="${kind}" x="${index * step}" y="${height - from - length}" width="${step - gap}" height="${length}" />`; // prettier-ignore

  return html`<svg class="chart" viewBox="0 0 ${bars.length * step - gap} ${height}" preserveAspectRatio="none" role="img" aria-label="${summary}">
    ${bars.map(({ title, value, failed }, index) => {
      const badLength = lengthOf(failed);
      return html`<g>
        <title>${title}</title>
        <rect class="back" x="${index * step}" y="${height - 2}" width="${step - gap}" height="2" />
        ${rect(index, badLength, Math.max(0, lengthOf(value) - badLength), 'started')} ${rect(index, 0, badLength, 'bad')}
      </g>`;
    })}
  </svg>`; // prettier-ignore
}
