import { auditActions, type AuditAction, type AuditFilter } from '../../index.ts';
import type { Access } from '../access/access.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo, linkWith } from '../links.ts';
import { auditLabels } from '../components/audit-labels.ts';
import { empty, table } from '../components/elements.ts';
import { field } from '../components/form.ts';
import { limitKey } from '../components/limit-key.ts';
import { time } from '../components/time.ts';
import { jobAuditActions, type ShownAuditEntry } from '../../admin/operator/shown/shown-to.ts';
import type { Page } from './page.ts';

export const auditPage: Page = {
  menu: 'Audit log',
  description: 'Operator actions, newest first',
  show: async ({ query, shown, access }) => {
    const cursor = query.get('cursor');
    const { entries, next, searchedTo } = await shown.audit(filterIn(query), cursor === null ? {} : { cursor });

    return {
      title: 'Audit log',
      body: html`${filterForm(query)}
        <div data-live="entries">${entries.length === 0 ? emptyState : tableOf(entries, access)}</div>
        <nav class="pager row" aria-label="Earlier entries">
          ${searchedTo !== null && html`<span>Searched back to ${time(searchedTo)}</span>`}
          ${next !== null && html`<a class="button" href="${linkWith(query, { cursor: next })}">${searchedTo === null ? 'Next page' : 'Search further'}</a>`}
        </nav>`, // prettier-ignore
    };
  },
};

function filterIn(query: URLSearchParams): AuditFilter {
  const [actor, action, target, callId] = ['actor', 'did', 'target', 'call'].map(name => query.get(name)?.trim() || undefined); // prettier-ignore

  return {
    ...(actor !== undefined && { actors: [actor] }),
    ...(action !== undefined && { actions: [action as AuditAction] }),
    ...(target !== undefined && { targets: [target] }),
    ...(callId !== undefined && { callId }),
  };
}

function filterForm(query: URLSearchParams): Html {
  const input = (name: string) => html`<input name="${name}" value="${query.get(name)}" maxlength="255" autocomplete="off" />`; // prettier-ignore

  return html`<form class="row filters ends-level">
    <input type="hidden" name="page" value="audit" />
    ${field({ label: 'Actor', input: input('actor') })}
    ${field({
      label: 'Action',
      input: html`<select name="did">
        <option value="">Any</option>
        ${auditActions.map(action => html`<option value="${action}" ${query.get('did') === action && html`selected`}>${auditLabels[action]}</option>`)}
      </select>`,
    })}
    ${field({ label: 'Job, queue, key or message', input: input('target') })}
    <button class="button">Apply</button>
  </form>`; // prettier-ignore
}

function tableOf(entries: readonly ShownAuditEntry[], access: Access): Html {
  return table({
    caption: 'Audit entries, newest first',
    rows: entries,
    columns: [
      { label: 'Time', kind: 'small', cell: ({ at }) => time(at) },
      { label: 'Actor', kind: 'main', cell: ({ actor }) => untrustedText(actor) },
      { label: 'Action', kind: 'small', cell: ({ action }) => auditLabels[action] },
      { label: 'Target', kind: 'wide', cell: entry => targetOf(entry, access) },
      { label: 'Result', kind: 'small', cell: ({ answer }) => answer?.replaceAll('_', ' ') },
    ],
  }); // prettier-ignore
}

const keyActions: readonly AuditAction[] = ['limit_key', 'pause_key', 'resume_key'];

function targetOf({ id, scope, target, action, details }: ShownAuditEntry, access: Access): Content {
  const about = Object.entries(details).map(([name, value]) => `${name}: ${typeof value === 'string' ? value : JSON.stringify(value)}`); // prettier-ignore
  const more = about.length > 0 && html`<span class="sub cut">${untrustedText(about.join(', '))}</span>`;
  if (target === null) {
    return html`<a href="${linkTo({ page: 'audit', call: id })}">bulk action</a>${more}`;
  }
  if (keyActions.includes(action)) {
    return html`${limitKey(target, access)}${more}`;
  }

  const isJob = scope !== null && jobAuditActions.includes(action);
  return html`${isJob ? html`<a class="id" href="${linkTo({ page: 'job', scope, id: target })}">${untrustedText(target)}</a>` : html`<span class="id">${untrustedText(target)}</span>`}${more}`; // prettier-ignore
}

const emptyState = empty({
  title: 'No audit entries',
  text: 'Changes made in the dashboard appear here, as do API calls that pass an `actor`.',
  code: `await jobs.scope('acme').cancel('order-1', { actor: 'ann', reason: 'wrong order' });`,
});
