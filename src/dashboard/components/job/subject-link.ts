import { isMasked, type ShownJob } from '../../../admin/operator/shown/shown-to.ts';
import { html, untrustedText, type Content } from '../../html.ts';
import { linkTo } from '../../links.ts';
import { scopeFields } from '../../queries/job-list.ts';
import { quotedIfUnclear } from '../../search/quoting.ts';

/**
 * A job's subject, linked to its jobs in the same scope: another tenant's `order:42` is another order.
 * A masked subject matches nothing, and gets no link.
 */
export function subjectLink({ scope, subject }: ShownJob): Content {
  if (subject === undefined) {
    return null;
  }

  const text = quotedIfUnclear(subject);
  const href = linkTo({ page: 'jobs', ...scopeFields(scope), subject: text });
  return !isMasked(subject)
    ? html`<a class="id subject" href="${href}" title="All jobs of this subject">${untrustedText(text)}</a>`
    : html`<span class="id subject">${untrustedText(text)}</span>`;
}
