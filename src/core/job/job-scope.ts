import { InvalidSubmissionError } from '../basics/errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import { AsyncVariable } from '../loops/async-context.ts';
import { checkedScope } from './option-checks.ts';

/**
 * The scope that `create()` defaults to; null if the caller must name one. A handler resets it to `''` when it ends,
 * because a timer or connection that it has started may go on to work for other tenants. The ESM and CommonJS copies
 * of this package share the variable.
 */
export const handlerScope = ((globalThis as Record<symbol, AsyncVariable<{ scope: string | null }> | undefined>)[
  Symbol.for('mikro-orm-jobs.handlerScope')
] ??= new AsyncVariable());

/** Runs a batch handler. Its members may belong to different tenants, so the rule is the same for one as for several. */
export function runForMembers<T>(members: readonly JobKey[], work: () => T | Promise<T>): Promise<T> {
  const handler = { scope: members.some(({ scope }) => scope !== '') ? null : '' };

  return handlerScope.run(handler, () => Promise.try(work)).finally(() => (handler.scope = ''));
}

/**
 * Returns the scope of a new job. Nothing replaces a given `undefined` or null, which is a tenant that got lost.
 *
 * @param key the option that deduplicates the job within its scope. An earlier attempt may have stored it in the tenant's
 *   scope or in `''`, so either default could repeat or drop the job.
 * @throws InvalidSubmissionError
 */
export function scopeOf(options: { readonly scope?: string }, key?: 'id' | 'dedupe'): string {
  if ('scope' in options) {
    return checkedScope(options.scope!);
  }

  const { scope = '' } = handlerScope.get() ?? {};
  if (scope === null || (scope !== '' && key !== undefined)) {
    throw unnamedScopeError(
      scope === null ? 'in a batch handler whose jobs have one' : `with \`${key}\` in a tenant's handler`,
    );
  }

  return scope;
}

export function unnamedScopeError(where: string): InvalidSubmissionError {
  return new InvalidSubmissionError('scope', `be set ${where}`, {
    message:
      `Invalid submission: \`scope\` must be set ${where}. Pass \`scope: job.scope\` to \`create()\`, or \`scope: ''\` for the ` +
      'default scope, where releases before 2.0 stored such a job.',
  });
}
