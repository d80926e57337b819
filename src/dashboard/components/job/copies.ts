import type { ShownAuditEntry, ShownDetails } from '../../../admin/operator/shown/shown-to.ts';
import { html, untrustedText, type Content, type Html } from '../../html.ts';
import { linkTo } from '../../links.ts';
import type { Context } from '../../pages/page.ts';
import { dropdown } from '../elements.ts';
import { actionForm } from '../form.ts';
import { age } from '../time.ts';

export function runAgainForm(
  { access, now }: Pick<Context, 'access' | 'now'>,
  { name, state, revision }: ShownDetails,
  { audit, hasSteps }: { readonly audit: readonly ShownAuditEntry[]; readonly hasSteps: boolean },
): Html {
  const last = audit.find(({ action }) => action === 'run_again');
  const content = html`<p>
      Enqueues a copy with the same payload and a new ID. <strong>The job’s effects repeat:</strong> whatever
      <code>${untrustedText(name)}</code> did is done again, unless its code prevents that.
    </p>
    ${hasSteps && html`<p>All steps run again, and the copy needs its own signals.</p>`}
    ${last && html`<p><strong>${untrustedText(last.actor)} already ran it again ${age(last.at, now)}.</strong></p>`}
    ${state !== 'succeeded' && forceField}
    <button class="button danger">Run again</button>`;

  const fields = { revision, newestCopy: newestCopyId(audit) };

  return dropdown(
    'Run again…',
    'plain',
    actionForm({ access, action: 'run-again', className: 'stack', fields, content }),
  );
}

/** Empty if the job has no copy. */
export function newestCopyId(audit: readonly ShownAuditEntry[]): string {
  return audit.map(({ details }) => details.copyId).find(id => typeof id === 'string') ?? '';
}

const forceField = html`<p>
    This job didn’t succeed, so a retry is usually right, unless its steps were undone. If it is copied and also
    retried, both run.
  </p>
  <label class="check"><input type="checkbox" name="force" value="yes" required /> Make a copy anyway</label>`;

/** Links a copy to its original, and an original to its newest copy. */
export function copyLinks({ scope, copyOf }: ShownDetails, audit: readonly ShownAuditEntry[]): Content {
  const newest = audit.map(linkToCopy).find(Boolean);

  return [
    copyOf !== undefined && html`<p>This job is a copy of ${jobLink(scope, copyOf)}.</p>`,
    newest && html`<p>It was run again as ${newest}.</p>`,
  ];
}

export function linkToCopy({ scope, details: { copyId } }: Pick<ShownAuditEntry, 'scope' | 'details'>): Html | null {
  return scope !== null && typeof copyId === 'string' ? jobLink(scope, copyId) : null;
}

function jobLink(scope: string, id: string): Html {
  return html`<a class="id" href="${linkTo({ page: 'job', scope, id })}">${untrustedText(id)}</a>`;
}
