import type { JobKey } from '../../../core/basics/job-key.ts';
import type { OperatorAction } from '../../../core/transitions/operator-actions.ts';
import { rowKeyOf } from '../../sql/job-row.ts';
import { AuditTrail } from '../audit/audit-trail.ts';
import type { Continuations } from '../continuations.ts';
import { redoSteps } from '../steps/redo-steps.ts';
import type { StoreDeps } from '../store-deps.ts';
import { applyTransitions, writtenRows, type Applied, type TransitionRequest } from './apply-transitions.ts';

/**
 * Applies an operator action such as cancel or retry, with its audit entries, and then queues or cancels dependent jobs
 * (children) and notifies executors.
 */
export class JobActions {
  readonly #deps: StoreDeps;
  readonly #audit: AuditTrail;
  readonly #continuations: Continuations;

  constructor(deps: StoreDeps, continuations: Continuations) {
    this.#deps = deps;
    this.#audit = new AuditTrail(deps);
    this.#continuations = continuations;
  }

  async apply<Result>(key: JobKey, action: OperatorAction<Result>): Promise<Result | 'not_found'> {
    const [decision] = (await this.#apply([key], action, 'wait')).decisions;
    return decision === undefined ? 'not_found' : decision.result;
  }

  /** Changes all unlocked jobs together, then the rest one by one, so that no lock is held while waiting for another. */
  async applyAll<Result>(
    keys: readonly JobKey[],
    action: OperatorAction<Result>,
  ): Promise<Array<Result | 'not_found'>> {
    const { decisions, skipped } = await this.applyUnlessLocked(keys, action);
    const results = new Map<string, Result | 'not_found'>(
      decisions.map(({ item, result }) => [rowKeyOf(item), result]),
    );
    for (const key of skipped) {
      results.set(rowKeyOf(key), await this.apply(key, action));
    }

    return keys.map(key => results.get(rowKeyOf(key)) ?? 'not_found');
  }

  applyUnlessLocked<Result>(keys: readonly JobKey[], action: OperatorAction<Result>): Promise<Applied<JobKey, Result>> {
    const distinct = new Map(keys.map(key => [rowKeyOf(key), key]));
    return this.#apply([...distinct.values()], action, 'skip');
  }

  async #apply<Result>(
    keys: readonly JobKey[],
    action: OperatorAction<Result>,
    onConflict: 'skip' | 'wait',
  ): Promise<Applied<JobKey, Result>> {
    const { options } = action;
    const alongside: TransitionRequest<JobKey, Result>['alongside'] = async (run, written) => {
      for (const { item } of written) {
        await redoSteps(this.#deps, run, item, options);
      }
      await this.#audit.note(
        run,
        options,
        written.map(({ item, result }) => action.auditNote(item, result)),
      );
    };
    const applied = await applyTransitions(this.#deps, keys, {
      ...requestFor(action),
      onConflict,
      alongside: options.actor || options.redo ? alongside : undefined,
    });

    // Assume that every job has children. `is_parent` is reliable only for jobs that were running, because
    // `dialect.touchParents`, which makes a new child visible to its parent's update, touches no others.
    await this.#continuations.afterChange(writtenRows(applied.decisions).map(row => ({ ...row, is_parent: true })));
    for (const { item, written } of applied.decisions) {
      // The notification makes the job's executor check for a cancel request.
      if (written?.state === 'running') {
        this.#deps.hints.send({ kind: 'cancel', key: { scope: item.scope, id: item.id } });
      }
    }

    return applied;
  }
}

export function requestFor<Result>({
  decide,
  needsParents,
  options,
}: OperatorAction<Result>): TransitionRequest<JobKey, Result> {
  return { decide, needsParents, onlyIf: options.onlyIf, onConflict: 'wait' };
}
