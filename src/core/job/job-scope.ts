import { InvalidSubmissionError } from '../basics/errors.ts';
import { AsyncVariable } from '../loops/async-context.ts';
import { checkedScope } from './option-checks.ts';

/**
 * The scope of the job whose handler has started the calling code. Like the ORM's request context, it stays with a
 * listener that outlives the handler. The ESM and CommonJS copies of this package share the variable.
 */
export const handlerScope = ((globalThis as Record<symbol, AsyncVariable<string> | undefined>)[
  Symbol.for('mikro-orm-jobs.handlerScope')
] ??= new AsyncVariable());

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

  const scope = handlerScope.get() ?? '';
  if (scope !== '' && key !== undefined) throw unnamedScopeError(key);

  return scope;
}

export function unnamedScopeError(key: 'id' | 'dedupe'): InvalidSubmissionError {
  const where = `with \`${key}\` in a tenant's handler`;

  return new InvalidSubmissionError('scope', `be set ${where}`, {
    message:
      `Invalid submission: \`scope\` must be set ${where}. Pass \`scope: job.scope\` to \`create()\`, or \`scope: ''\` for the ` +
      'default scope, where releases before 2.0 stored such a job.',
  });
}
