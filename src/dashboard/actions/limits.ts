import { limitRules, parseConcurrency, parseRate, periodAdvice } from '../../core/input/parse-limit.ts';
import type { SystemChanges } from '../../admin/operator/shown/changes.ts';
import { BadRequestError, invalidValue } from '../http/http-errors.ts';
import type { ActionName } from '../access/access.ts';
import { successNotice, type Action } from './action.ts';

export const pauseKey = keyAction(
  'pause-key',
  'The key is paused. Running jobs continue, but no new ones start.',
  (limits, key, options) => limits.pause(key, options),
);

export const resumeKey = keyAction('resume-key', 'The key was resumed.', (limits, key, options) =>
  limits.resume(key, options),
);

export const limitKey = keyAction('limit-key', 'The key’s limits were updated.', (limits, key, options, form) =>
  limits.set(key, overrideIn(form), options),
);

export const clearKey = keyAction(
  'clear-key',
  'The override was removed. The definition’s limits apply.',
  (limits, key, options) => limits.set(key, null, options),
);

type Change = (
  limits: SystemChanges['limits'],
  key: string,
  options: { readonly actor: string },
  form: URLSearchParams,
) => Promise<unknown>;

function keyAction(name: ActionName, done: string, change: Change): Action {
  return {
    notices: { done: successNotice(done) },
    run: async ({ authorized, access, query }, form) => {
      const key = keyIn(form);
      await change(authorized.allScopes().limits, key, { actor: access.actor }, form);

      const to = { page: 'limits', key: query.get('key'), after: query.get('after') } as const;
      return { to, code: `${name}.done`, target: `Key ${key}` };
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
