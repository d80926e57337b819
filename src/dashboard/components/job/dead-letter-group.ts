import type { ShownGroup } from '../../../admin/operator/shown/shown-to.ts';
import { html, untrustedText, type Html } from '../../html.ts';
import { scopeFields } from '../../queries/job-list.ts';
import { linkTo } from '../../links.ts';
import { reasonText } from './job-summary.ts';

/**
 * Describes a dead-letter group (failed jobs with the same kind of error) by its error pattern, or else by its failure
 * reason.
 */
export function groupText({ pattern, reason }: ShownGroup): Html {
  return pattern === null
    ? html`${reasonText(reason) ?? 'No error recorded'}`
    : html`<span class="cut">${untrustedText(pattern)}</span>`;
}

/**
 * Links to the jobs of a dead-letter group.
 *
 * @param scope null: all scopes
 * @param within the time range in which the group's jobs were counted, such as `24h`; null: all time
 */
export function linkToGroup(
  { id, state }: ShownGroup,
  scope: string | null,
  within: string | null,
  subject: string | null = null,
): string {
  return linkTo({ page: 'jobs', view: state, ...scopeFields(scope), group: id, within, subject });
}
