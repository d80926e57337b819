import type { DeadLetterGroup } from '../../index.ts';
import { html, shown, type Html } from '../html.ts';
import { scopeFields } from '../job-list.ts';
import { linkTo } from '../links.ts';
import type { CheckedOptions } from '../options.ts';
import { withoutSecrets } from '../secrets.ts';
import { reasonText } from './job-note.ts';

/** What the jobs of a group have in common: their error, or the reason. */
export function groupText({ pattern, reason }: DeadLetterGroup, options: CheckedOptions): Html {
  return pattern === null
    ? html`${reasonText(reason) ?? 'No error recorded'}`
    : html`<span class="cut">${shown(withoutSecrets(pattern, options))}</span>`;
}

/**
 * Its jobs.
 *
 * @param scope null: all scopes
 * @param within the period in which they were counted; null: any
 */
export function linkToGroup({ id, state }: DeadLetterGroup, scope: string | null, within: string | null): string {
  return linkTo({ page: 'jobs', view: state, ...scopeFields(scope), group: id, within });
}
