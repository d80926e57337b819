import { formatRate } from '../../core/input/parse-limit.ts';
import type { LimitKeyStatus } from '../../index.ts';
import type { Access } from '../access/access.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import { badge, dropdown, empty, table } from '../components/elements.ts';
import { numberText } from '../../admin/operator/format.ts';
import { actionButton, actionForm, field } from '../components/form.ts';
import { limitKey } from '../components/limit-key.ts';
import { age } from '../components/time.ts';
import type { Context, Page } from './page.ts';

const pageSize = 100;

export const limitsPage: Page = {
  menu: 'Limits',
  description: 'Limit keys that are full, paused or overridden',
  show: async context => {
    const key = context.query.get('key') ?? '';

    return {
      title: 'Limits',
      ...(key !== '' && { above: html`<a href="${linkTo({ page: 'limits' })}">Limits</a> › One key` }),
      body: html`${lookupForm(key)}
        <div data-live="limits">${key === '' ? await listOf(context) : await lookUp(context, key)}</div>`,
    };
  },
};

function lookupForm(key: string): Html {
  const input = html`<input name="key" value="${key}" autocomplete="off" autocapitalize="off" spellcheck="false" />`;

  return html`<form class="row filters ends-level">
    <input type="hidden" name="page" value="limits" />
    ${field({ label: 'Limit key', input })}
    <button class="button">Look up</button>
  </form>`;
}

async function listOf(context: Context): Promise<Html> {
  const after = context.query.get('after') ?? '';
  const found = await context.shown.limitKeys({ limit: pageSize + 1, backlog: true, ...(after !== '' && { after }) });
  if (found.length === 0) {
    return after === '' ? emptyState : pastLastPage;
  }

  const rows = found.slice(0, pageSize);
  return html`${tableOf(context, rows)}
  ${found.length > pageSize && html`<nav class="pager" aria-label="More keys"><a class="button" href="${linkTo({ page: 'limits', after: rows.at(-1)!.key })}">Next page</a></nav>`}`; // prettier-ignore
}

/** Spaces around a pasted key are usually a mistake, but they can be part of it, so both keys are shown. */
async function lookUp(context: Context, key: string): Promise<Html> {
  const keys = [...new Set([key, key.trim() || key])];
  return tableOf(context, await context.shown.limitKeys({ keys, backlog: true }));
}

function tableOf({ access, now }: Context, rows: readonly LimitKeyStatus[]): Html {
  const buttons = {
    label: 'Actions',
    kind: 'actions',
    cell: (row: LimitKeyStatus) => buttonsFor(access, row),
  } as const;

  return table({
    caption: 'Limit keys',
    rows,
    columns: [
      { label: 'Key', kind: 'main', cell: ({ key }) => limitKey(key, access) },
      { label: 'Running', kind: 'number', cell: runningOf },
      { label: 'Waiting', kind: 'number', cell: ({ backlog }) => backlog && numberText(backlog.count, backlog.isMore) },
      { label: 'Rate limit', kind: 'number', cell: ({ limit }) => limit.rate && formatRate(limit.rate) },
      { label: 'State', kind: 'wide', cell: row => stateOf(row, now) },
      ...(access.mayDo('limit-key') ? [buttons] : []),
    ],
  });
}

function runningOf({ running, limit: { concurrency } }: LimitKeyStatus): string {
  return concurrency === null ? numberText(running) : `${numberText(running)} of ${numberText(concurrency)}`;
}

function stateOf(status: LimitKeyStatus, now: Date): Content {
  const { isPaused, full, limit, override, nextStartAt, changedBy, updatedAt } = status;
  const badges = [
    isPaused && badge('paused', 'warn'),
    full !== null && badge(`at ${full} limit`, 'warn'),
    override !== null && badge('overridden'),
    limit.ordered && badge('ordered'),
  ].filter(each => each !== false);
  const isChanged = (isPaused || override !== null) && updatedAt !== null;

  return html`${badges.map(each => html`${each} `)}
    ${badges.length === 0 && html`<span class="quiet">not full, paused or overridden</span>`}
    ${nextStartAt !== null && !isPaused && html`<span class="sub">Next start ${age(nextStartAt, now)}</span>`}
    ${isChanged && html`<span class="sub">Changed ${changedBy !== null && html`by ${untrustedText(changedBy)}, `}${age(updatedAt, now)}</span>`}`; // prettier-ignore
}

function buttonsFor(access: Access, status: LimitKeyStatus): Html {
  // As JSON, because a browser rewrites the line breaks in a form field.
  const fields = { key: JSON.stringify(status.key) };
  const withState = { ...fields, seen: overrideState(status) };
  const save = html`${overrideFields(status)} <button class="button primary">Save limits</button>`;
  const clear = actionButton({ access, action: 'clear-key', label: 'Remove override', fields: withState });

  return html`<div class="row">
    ${
      status.isPaused
        ? actionButton({ access, action: 'resume-key', label: 'Resume', fields })
        : actionButton({ access, action: 'pause-key', label: 'Pause', fields })
    }
    ${dropdown(
      'Set limits…',
      'plain',
      html`<div class="stack">
        ${actionForm({ access, action: 'limit-key', className: 'stack', fields: withState, content: save })}
        ${status.override !== null && clear}
      </div>`,
    )}
  </div>`;
}

export function overrideState(status: LimitKeyStatus | undefined): string {
  return JSON.stringify(status?.override ?? null);
}

function overrideFields({ limit, override }: LimitKeyStatus): Html {
  const concurrency = field({
    label: 'Concurrency limit',
    hint: limit.ordered
      ? 'Has no effect on ordered jobs, which run one at a time'
      : 'Maximum running jobs across all processes. Leave empty for the definition’s limit',
    input: html`<input name="concurrency" type="number" min="1" value="${override?.concurrency}" />`,
  });
  const rate = field({
    label: 'Rate limit',
    hint: 'Starts per period, such as 40/1m. Leave empty for the definition’s limit',
    input: html`<input name="rate" value="${override?.rate && formatRate(override.rate)}" autocomplete="off" spellcheck="false" />`,
  }); // prettier-ignore

  return html`${concurrency} ${rate}`;
}

const emptyState = empty({
  title: 'No key is full, paused or overridden',
  text: 'A key appears here while it is at its concurrency or rate limit, is paused, or has limits that an operator set. Look up any other key above.',
  code: `defineJob({\n  name: 'shop.sync',\n  limit: { key: ({ shopId }) => shopId, concurrency: 2 },\n});`,
});

const pastLastPage = empty({
  title: 'No more keys',
  text: html`<a href="${linkTo({ page: 'limits' })}">Go to the first page</a>`,
});
