import { html, untrustedText, type Content, type Html } from '../../html.ts';
import type { ShownLog } from '../../../admin/operator/shown/shown-to.ts';
import { time } from '../time.ts';

/** The lines of `job.log()` by attempt, oldest first. Nothing if the job has none. */
export function logCard({ lines, isMore }: ShownLog): Content {
  if (lines.length === 0) {
    return null;
  }

  return html`<section class="card">
    <h2>Log</h2>
    ${isMore && html`<p class="quiet">Earlier lines aren’t shown. <code>jobs.logs()</code> returns all of them.</p>`}
    <div class="log" tabindex="0" role="group" aria-label="Log lines">
      <div>${[...Map.groupBy(lines, ({ attempt }) => attempt).values()].map(attemptLog)}</div>
    </div>
  </section>`;
}

function attemptLog(lines: ShownLog['lines']): Html {
  const first = lines[0]!;
  const offset = (at: Date) => `+${(Math.max(at.getTime() - first.at.getTime(), 0) / 1000).toFixed(3)} s`;

  return html`<h3>Attempt ${first.attempt} <span class="quiet">${time(first.at)}</span></h3>
    <ol>
      ${lines.map(({ at, message }) => html`<li><span class="quiet" title="${at.toISOString()}">${offset(at)}</span> <samp>${untrustedText(message)}</samp></li>`)}
    </ol>`; // prettier-ignore
}
