import type { DeadLetteredMessage } from '../../index.ts';
import { numberText } from '../../admin/operator/format.ts';
import { actionButton } from '../components/form.ts';
import { html, untrustedText } from '../html.ts';
import { linkTo, type Query } from '../links.ts';
import { displayedDeadLetters } from '../queries/dead-messages.ts';
import type { Context, View } from './page.ts';

/** Asks before a single replay overtakes `older` dead letters of its key. */
export async function replayOrderView(
  context: Context,
  letter: DeadLetteredMessage,
  older: number,
  back: Query,
): Promise<View> {
  const { access } = context;
  const { id, consumer } = letter;
  const [displayed] = await displayedDeadLetters(context, [letter]);
  // A masked key must stay out of the link, and the filter trims its value.
  const key = displayed!.key === letter.stored?.key?.trim() ? displayed!.key : null;
  const replayAll = linkTo({ page: 'bulk-messages', do: 'replay-all-dead-letters', consumer, key });

  return {
    title: 'Replay out of order?',
    within: 'messages',
    refresh: 0,
    body: html`<div class="stack">
      <p>
        <strong>${untrustedText(consumer)}</strong> has ${numberText(older)} older dead letter${older === 1 ? '' : 's'} with the key <strong>${untrustedText(displayed!.key ?? '')}</strong>.
        If you replay only <strong>${untrustedText(id)}</strong>, it runs first. “Replay all” runs each key’s messages oldest first.
      </p>
      <div class="row">
        <a class="button primary" href="${replayAll}">Replay all of this ${key ? 'key' : 'consumer'}…</a>
        ${actionButton({ access, action: 'replay-message', label: 'Replay only this message', fields: { id, consumer, confirmed: 'yes' } })}
        <a class="button quiet" href="${linkTo(back)}">Back</a>
      </div>
    </div>`,
  }; // prettier-ignore
}
