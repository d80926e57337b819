import type { Statistics } from '../../index.ts';
import { barChart } from '../chart.ts';
import { html, type Content, type Html } from '../html.ts';
import { facts } from './facts.ts';
import { numberText } from './number.ts';
import { clockTime, duration } from './time.ts';

/** The throughput card for the last hours: started attempts, failed jobs, wait time and run time. */
export function throughput({ total, periods }: Statistics, now: Date): Html {
  const bars = periods.map(({ since, started, failed }) => ({
    title: `${since.toISOString().slice(11, 16)} UTC: ${numberText(started)} attempts, ${numberText(failed)} failed`,
    value: Math.max(started, failed),
    bad: failed,
  }));
  const most = Math.max(...periods.map(({ started }) => started));
  const summary = `Attempts per five minutes: ${numberText(total.started)} in total, ${numberText(most)} at the peak.`; // prettier-ignore

  return html`<section class="card">
    <h2>Last 3 hours</h2>
    ${facts([
      [html`<span class="key">Attempts</span>`, numberText(total.started)],
      [html`<span class="key failures">Failed permanently</span>`, total.failed === 0 ? 'none' : `${numberText(total.failed)} · ${percent(total.failed, total.started)}`],
      ['Median wait time', typical(total.waitMs)],
      ['Median run time', typical(total.runMs)],
    ])}
    ${barChart(bars, summary)}
    <p class="ends quiet"><span>${clockTime(periods[0]!.since, 'minute')}</span><span>peak: ${numberText(most)} in 5 min</span><span>${clockTime(now, 'minute')}</span></p>
  </section>`; // prettier-ignore
}

function typical({ p50, p95 }: Statistics['total']['waitMs']): Content {
  return p50 !== null && html`${duration(p50)} ${p95 !== null && html`<span class="quiet">· p95 ${duration(p95)}</span>`}`; // prettier-ignore
}

function percent(part: number, all: number): string {
  return `${Number(((part / Math.max(part, all, 1)) * 100).toPrecision(2))} %`;
}
