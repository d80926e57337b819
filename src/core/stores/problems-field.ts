import type { ExecutorProblem } from '../contracts/executor-problem.ts';

/** The `problems` field of an executor's snapshot, from its stored metadata. Skips malformed entries. */
export function problemsField(stored: unknown): { readonly problems?: readonly ExecutorProblem[] } {
  const problems = (Array.isArray(stored) ? (stored as unknown[]) : [])
    .filter(isProblem)
    .map(({ code, message }) => Object.freeze({ code, message }));

  return problems.length === 0 ? {} : { problems: Object.freeze(problems) };
}

function isProblem(value: unknown): value is ExecutorProblem {
  const { code, message } = Object(value) as Partial<ExecutorProblem>;
  return typeof code === 'string' && typeof message === 'string';
}
