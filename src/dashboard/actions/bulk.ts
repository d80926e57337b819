import { change, countsOf } from '../bulk-changes.ts';
import { plannedForList, plannedForTicked, type Planned } from '../bulk-selection.ts';
import { instantIn, listFields } from '../job-list.ts';
import { previewOf } from '../pages/bulk.ts';
import type { Context } from '../pages/page.ts';
import type { BulkName } from '../parts/bulk-buttons.ts';
import { BadRequestError } from '../refusals.ts';
import { good, warn, type Action, type Done } from './action.ts';

export const bulkRetry = bulkAction('bulk-retry', {
  one: 'The job was requeued.',
  done: '{n} jobs were requeued.',
  none: 'No jobs were requeued: they depend on failed or cancelled jobs, or have changed since the preview.',
  part: '{n} jobs were requeued. {left} remaining: continue below.',
});
export const bulkCancel = bulkAction('bulk-cancel', {
  one: 'The job was cancelled. If it is running, it stops when its handler reacts to the abort signal.',
  done: '{n} jobs were cancelled. Running jobs stop when their handlers react to the abort signal.',
  none: 'No jobs were cancelled: they have finished, or their cancellation was already requested.',
  part: '{n} jobs were cancelled. {left} remaining: continue below.',
});
export const bulkPurge = bulkAction('bulk-purge', {
  one: 'The job was deleted.',
  done: '{n} jobs were deleted.',
  none: 'No jobs were deleted: other jobs depend on them, or they have changed since the preview.',
  part: '{n} jobs were deleted. {left} remaining: continue below.',
});

/** Shows a preview first, and applies the change when the preview's confirmation form is submitted. */
function bulkAction(name: BulkName, answers: Readonly<Record<'one' | 'done' | 'part' | 'none', string>>): Action {
  return {
    answers: {
      done: { ...good(answers.done), ofOne: answers.one },
      part: warn(answers.part),
      none: warn(answers.none),
    },
    run: async (context, form) => {
      const planned = await plannedIn(context, name, form);
      if (form.get('confirmed') !== 'yes') {
        return previewOf(context, planned);
      }
      if (form.has('count') && form.get('typed')?.trim() !== form.get('count')) {
        return previewOf(context, planned, 'The number you typed doesn’t match. Nothing was changed.');
      }
      if (form.has('most') && (await countsOf(context, planned)).count > Number(form.get('most'))) {
        return previewOf(context, planned, 'More jobs match now than in the preview. Nothing was changed.');
      }

      return carryOut(context, planned);
    },
  };
}

async function plannedIn(context: Context, name: BulkName, form: URLSearchParams): Promise<Planned> {
  const until = instantIn(form.get('until') ?? undefined);
  const ticked = form.getAll('job');
  if (ticked.length > 0) {
    // Add 1 ms: job timestamps have microseconds, and a selected job may have finished in this millisecond.
    const instant = until ?? new Date(context.now.getTime() + 1);
    return { ...plannedForTicked(context, name, instant, ticked), next: form.get('next') };
  }
  if (until === undefined) {
    throw new BadRequestError('No jobs were selected.');
  }

  return plannedForList(context, name, until);
}

async function carryOut(context: Context, planned: Planned): Promise<Done> {
  const { name, parts, until, ticked, next } = planned;
  let n = 0;
  for (const part of parts) {
    n += (await change(context, name, part)).affected;
  }
  const left = ticked === undefined ? await countsOf(context, planned) : { count: 0, isMore: false };

  const list = Object.fromEntries(listFields.map(field => [field, context.query.get(field)]));
  const nextStep = { page: 'bulk', do: name, ...list, until: until.toISOString(), further: next } as const;
  return n > 0 && left.count > 0
    ? { to: nextStep, answer: `${name}.part`, n, left }
    : { to: next ? nextStep : { page: 'jobs', ...list }, answer: `${name}.${n > 0 ? 'done' : 'none'}`, n };
}
