import { limitRules, parseConcurrency, parseRate, periodAdvice } from '../../core/input/parse-limit.ts';
import type { SystemChanges } from '../../admin/operator/shown/changes.ts';
import { BadRequestError, invalidValue } from '../http/http-errors.ts';
import type { ActionName } from '../access/access.ts';
import { overrideState } from '../pages/limits.ts';
import { hasChanged, pauseState, successNotice, warningNotice, type Action, type FormState } from './action.ts';

const seenOverride: FormState = { fields: ['seen'] };
const changed = warningNotice('Its limits have changed since you opened the page. Nothing was changed.');

export const pauseKey = keyAction(
  'pause-key',
  pauseState,
  'The key is paused. Running jobs continue, but no new ones start.',
  (limits, key, options) => limits.pause(key, options),
);

export const resumeKey = keyAction('resume-key', pauseState, 'The key was resumed.', (limits, key, options) =>
  limits.resume(key, options),
);

export const limitKey = keyAction(
  'limit-key',
  seenOverride,
  'The key’s limits were updated.',
  (limits, key, options, form) => limits.set(key, overrideIn(form), options),
);

export const clearKey = keyAction(
  'clear-key',
  seenOverride,
  'The override was removed. The definition’s limits apply.',
  (limits, key, options) => limits.set(key, null, options),
);

type Change = (
  limits: SystemChanges['limits'],
  key: string,
  options: { readonly actor: string },
  form: URLSearchParams,
) => Promise<unknown>;

function keyAction(name: ActionName, state: FormState, done: string, change: Change): Action {
  return {
    state,
    notices: { done: successNotice(done), changed },
    run: async ({ authorized, shown, access, query }, form) => {
      const key = keyIn(form);
      const isStale = await hasChanged(form, async () => overrideState((await shown.limitKeys({ keys: [key] }))[0]));
      if (!isStale) await change(authorized.allScopes().limits, key, { actor: access.actor }, form);

      const to = { page: 'limits', key: query.get('key'), after: query.get('after') } as const;
      return { to, code: `${name}.${isStale ? 'changed' : 'done'}`, target: `Key ${key}` };
    },
  };
}

function keyIn(form: URLSearchParams): string {
  const key = jsonOrNull(form.get('key') ?? '');
  if (typeof key !== 'string') {
    throw new BadRequestError('The form field "key" must be a JSON string.');
  }

  return key;
}

function jsonOrNull(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

function overrideIn(form: URLSearchParams): Parameters<SystemChanges['limits']['set']>[1] {
  const concurrency = limitIn(form, 'concurrency', parseConcurrency);
  const rate = limitIn(form, 'rate', parseRate);
  if (concurrency === null && rate === null) {
    return null;
  }

  return {
    ...(concurrency !== null && { concurrency }),
    ...(rate !== null && { rate: { max: rate.max, per: rate.perMs } }),
  };
}

/** Null if the field is empty. */
function limitIn<T>(form: URLSearchParams, name: keyof typeof limitRules, parse: (text: string) => T | null): T | null {
  const text = form.get(name)?.trim() ?? '';
  const value = parse(text);
  if (value === null && text !== '') {
    const advice = periodAdvice(text) ?? 'To run no jobs, pause the key.';
    const fix = `Use ${limitRules[name]}, or leave it empty for the definition’s limit. ${advice}`;
    throw invalidValue(`${name} limit`, text, fix, name);
  }

  return value;
}
