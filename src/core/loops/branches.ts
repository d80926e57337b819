import { AsyncVariable } from './async-context.ts';

/** One function of a `job.parallel()` call, with the async work that it starts. */
export interface Branch {
  readonly parent: Branch | undefined;
  /** The same object for all branches of one call. */
  readonly group: object;
  /** Whether one of its steps has failed for good. */
  hasFinalFailure: boolean;
}

export const currentBranch = new AsyncVariable<Branch>();

/** Whether the two are, or are nested in, different branches of one call, so that neither continues the other. */
export function areSiblings(a: Branch | undefined, b: Branch | undefined): boolean {
  return withParents(a).some(x => withParents(b).some(y => x !== y && x.group === y.group));
}

export function withParents(branch: Branch | undefined): Branch[] {
  return branch === undefined ? [] : [branch, ...withParents(branch.parent)];
}
