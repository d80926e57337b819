import type { JobSnapshot } from '../../../index.ts';
import { html, untrustedText, type Html } from '../../html.ts';
import { linkTo } from '../../links.ts';

/**
 * The first cell of a job's row: its name, and below it its scope, queue and id.
 *
 * @param within the scope (such as a tenant) that the list is filtered by, which the row doesn't repeat
 */
export function jobName({ scope, id, name, version, queue }: JobSnapshot, within: string | null = null): Html {
  return html`<a class="name" href="${linkTo({ page: 'job', scope, id })}"
      >${untrustedText(version === '1' ? name : `${name}@${version}`)}</a
    >
    <span class="sub"
      >${scope !== '' && scope !== within && html`${untrustedText(scope)} · `}${untrustedText(queue)} ·
      <span class="id">${untrustedText(id)}</span></span
    >`;
}
