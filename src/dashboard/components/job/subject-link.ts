import type { JobSnapshot } from '../../../index.ts';
import { html, untrustedText, type Content } from '../../html.ts';
import { linkTo } from '../../links.ts';
import { scopeFields } from '../../queries/job-list.ts';
import { quotedIfUnclear } from '../../search/quoting.ts';

/**
 * A job's subject, linked to its jobs in the same scope: another tenant's `order:42` is another order.
 *
 * @param shown the subject with its secrets masked. If it has any, it gets no link, because the URL would reveal them
 */
export function subjectLink({ scope, subject }: JobSnapshot, shown: string | undefined): Content {
  if (shown === undefined) {
    return null;
  }

  const text = quotedIfUnclear(shown);
  const href = linkTo({ page: 'jobs', ...scopeFields(scope), subject: text });
  return shown === subject
    ? html`<a class="id subject" href="${href}" title="All jobs of this subject">${untrustedText(text)}</a>`
    : html`<span class="id subject">${untrustedText(text)}</span>`;
}
