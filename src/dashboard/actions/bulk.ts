import {
  applyBulkAction,
  countsOf,
  orderedTargets,
  planForList,
  planForSelection,
  type BulkPlan,
} from '../bulk-plan.ts';
import { parseTimestamp, listFields } from '../queries/job-list.ts';
import { previewOf } from '../pages/bulk.ts';
import type { Context } from '../pages/page.ts';
import { isMistyped, mistypedText } from '../components/confirmation.ts';
import type { BulkName } from '../components/job/bulk-buttons.ts';
import { BadRequestError } from '../http/http-errors.ts';
import { successNotice, warningNotice, type Action, type ActionResult } from './action.ts';

export const bulkRetry = bulkAction('bulk-retry', {
  one: '1 job was requeued{dependents}.',
  done: '{n} jobs were requeued{dependents}.',
  none: 'No jobs were requeued: they depend on failed or cancelled jobs, have had an onCancel job, or have changed since the preview.',
  part: '{n} jobs were requeued{dependents}. {left} remaining: continue below.',
});
export const bulkCancel = bulkAction('bulk-cancel', {
  one: '1 job was cancelled. Jobs that depend on it are cancelled too. If it is running, it stops when its handler reacts to the abort signal.',
  done: '{n} jobs were cancelled. Jobs that depend on them are cancelled too. Running jobs stop when their handlers react to the abort signal.',
  none: 'No jobs were cancelled: they have finished, their cancellation was already requested, or they are onCancel jobs, which you must select or filter by name.',
  part: '{n} jobs were cancelled. {left} remaining: continue below.',
});
export const bulkPurge = bulkAction('bulk-purge', {
  one: '1 job was deleted.',
  done: '{n} jobs were deleted.',
  none: 'No jobs were deleted: other jobs depend on them, or they have changed since the preview.',
  part: '{n} jobs were deleted. {left} remaining: continue below.',
});

/** Shows a preview first, and applies the change when the preview's confirmation form is submitted. */
function bulkAction(name: BulkName, notices: Readonly<Record<'one' | 'done' | 'part' | 'none', string>>): Action {
  return {
    hasPreview: true,
    // Selected rows too are changed only as their preview has shown them.
    state: { fields: ['until', 'most', 'count', 'next'] },
    notices: {
      done: { ...successNotice(notices.done), singular: notices.one },
      part: warningNotice(notices.part),
      none: warningNotice(notices.none),
    },
    run: async (context, form) => {
      const plan = await planFromForm(context, name, form);
      if (form.get('confirmed') !== 'yes') {
        return previewOf(context, plan);
      }
      if (isMistyped(form)) {
        return previewOf(context, plan, mistypedText);
      }
      if (form.has('most') && (await countsOf(context, plan)).count > Number(form.get('most'))) {
        return previewOf(context, plan, 'More jobs match now than in the preview. Nothing was changed.');
      }

      return applyPlan(context, plan);
    },
  };
}

async function planFromForm(context: Context, name: BulkName, form: URLSearchParams): Promise<BulkPlan> {
  const until = parseTimestamp(form.get('until') ?? undefined);
  const selected = form.getAll('job');
  if (selected.length > 0) {
    // Add 1 ms: job timestamps have microseconds, and a selected job may have finished in this millisecond.
    const instant = until ?? new Date(context.now.getTime() + 1);
    return { ...planForSelection(context, name, instant, selected), next: form.get('next') };
  }
  if (until === undefined) {
    throw new BadRequestError('No jobs were selected.');
  }

  return planForList(context, name, until);
}

async function applyPlan(context: Context, plan: BulkPlan): Promise<ActionResult> {
  const { name, until, selected, next } = plan;
  let [n, further] = [0, 0];
  for (const target of await orderedTargets(context, plan)) {
    const answer = await applyBulkAction(context, name, target);
    n += answer.affected;
    further += answer.dependents ?? 0;
  }
  const dependents = { count: further, isMore: false };
  const left = selected === undefined ? await countsOf(context, plan) : { count: 0, isMore: false };

  const list = Object.fromEntries(listFields.map(field => [field, context.query.get(field)]));
  const match = context.query.get('match');
  const nextStep = { page: 'bulk', do: name, ...list, match, until: until.toISOString(), further: next } as const;
  return n > 0 && left.count > 0
    ? { to: nextStep, code: `${name}.part`, n, dependents, left }
    : { to: next ? nextStep : { page: 'jobs', ...list }, code: `${name}.${n > 0 ? 'done' : 'none'}`, n, dependents };
}
