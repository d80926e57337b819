import { errorSummary } from '../../core/input/error-summary.ts';
import { numberText } from '../../admin/operator/format.ts';
import { holderState, type ShownKey, type ShownKeys } from '../../admin/operator/queries/held-keys.ts';
import { html, untrustedText, type Content, type Html } from '../html.ts';
import { linkTo } from '../links.ts';
import type { Context } from '../pages/page.ts';
import { dropdown, table } from './elements.ts';
import { actionButton, actionForm } from './form.ts';
import { age } from './time.ts';

/** How many held keys a page shows beside its other content. */
export const maxKeysShown = 5;

export const allHeldKeys = linkTo({ page: 'messages', view: 'held' });

/** The keys whose received messages wait, with the buttons that free them. Nothing if there are none. */
export function heldKeyTable(context: Context, { keys, count, isMore }: ShownKeys): Content {
  const others = count > keys.length
    ? html`<a href="${allHeldKeys}">All ${numberText(count, isMore)} held keys</a>`
    : isMore && 'More keys may be held. They appear as you free these.'; // prettier-ignore

  return keys.length > 0 && html`<section>
    <h2 class="over">Held keys</h2>
    ${table({
      caption: 'Keys whose received messages wait',
      rows: keys,
      columns: [
        { label: 'Key', kind: 'main', cell: ({ key, consumer }) => html`<strong class="cut">${untrustedText(key)}</strong> <span class="sub">for ${untrustedText(consumer)}</span>` },
        { label: 'Holder', kind: 'wide', cell: holderCell },
        { label: 'Waiting', kind: 'number', cell: ({ waiting }) => numberText(waiting.count, waiting.isMore) },
        { label: 'Since', kind: 'small', cell: ({ since }) => age(since, context.now) },
        { label: 'Actions', kind: 'actions', cell: held => buttons(context, held) },
      ],
    })}
    ${others && html`<p class="pager">${others}</p>`}
  </section>`; // prettier-ignore
}

function holderCell({ holderId, nextId, source, lastError }: ShownKey): Html {
  const link = (id: string) => html`<a class="id" href="${linkTo({ page: 'message', id })}">${untrustedText(id)}</a>`;

  return holderId === null
    ? html`None. Start a consumer of <strong>${untrustedText(source)}</strong> with this name. <span class="sub">Next: ${link(nextId!)}</span>`
    : html`${link(holderId)} ${lastError !== null && html`<span class="sub cut">${untrustedText(errorSummary(lastError))}</span>`}`; // prettier-ignore
}

function buttons({ access }: Context, { holderId: id, consumer, [holderState]: seen }: ShownKey): Content {
  const fields = { id, consumer, back: 'held', seen };

  return id !== null && access.mayDo('discard-dead-letter') && html`<div class="row">
    ${actionButton({ access, action: 'replay-message', label: 'Retry', fields })}
    ${dropdown(
      'Skip…',
      'plain',
      actionForm({
        access,
        action: 'discard-dead-letter',
        className: 'stack',
        fields,
        content: html`<p>The holder is permanently discarded. The waiting messages then run without it.</p>
          <button class="button danger">Skip message</button>`,
      }),
    )}
  </div>`; // prettier-ignore
}
