import type { JobKey } from '../../../core/basics/job-key.ts';
import { slicesOf } from '../../../core/basics/slices.ts';
import type { FamilyAnswer, ReturnAnswer } from '../../../core/contracts/bulk-changes.ts';
import type { RetryAnswer } from '../../../core/contracts/operator-answers.ts';
import { isRequeued } from '../../../core/events/emit-job-events.ts';
import {
  needsRootRequeued,
  requeue,
  requeueDescendant,
  type RequeueOptions,
} from '../../../core/transitions/operator-actions.ts';
import { hashedKey, rowKeyOf } from '../../sql/job-row.ts';
import { sessionWithin } from '../../sql/session.ts';
import { cancelledChildren } from '../../sql/dependencies.ts';
import { AuditTrail } from '../audit/audit-trail.ts';
import type { Continuations } from '../continuations.ts';
import { redoSteps } from '../steps/redo-steps.ts';
import type { StoreDeps } from '../store-deps.ts';
import { applyTransitions, isWritten } from './apply-transitions.ts';
import { requestFor, type JobActions } from './job-actions.ts';

type Requeued = FamilyAnswer['children'][number];

/** The maximum number of keys per statement. */
const maxKeys = 1000;

/**
 * Retries and resurrects jobs. If a job becomes `awaiting`, its parents (the jobs it depends on) are checked again
 * afterwards: a parent that finished concurrently still saw the job as finished, and so didn't queue it.
 */
export class Requeues {
  readonly #deps: StoreDeps;
  readonly #audit: AuditTrail;
  readonly #actions: JobActions;
  readonly #continuations: Continuations;

  constructor(deps: StoreDeps, actions: JobActions, continuations: Continuations) {
    this.#deps = deps;
    this.#audit = new AuditTrail(deps);
    this.#actions = actions;
    this.#continuations = continuations;
  }

  async one(key: JobKey, options: RequeueOptions): Promise<RetryAnswer> {
    return this.#recheckParents(key, await this.#actions.apply(key, requeue(options)));
  }

  /** Requeues in rounds, because a child can be requeued only after its parent, and the keys may include both. */
  async all(keys: readonly JobKey[], options: RequeueOptions): Promise<ReturnAnswer[]> {
    const results = new Map<string, RetryAnswer>();
    const locked: JobKey[] = [];

    for (let left = keys; left.length > 0;) {
      const { decisions, skipped } = await this.#actions.applyUnlessLocked(left, requeue(options));
      decisions.forEach(({ item, result }) => results.set(rowKeyOf(item), result));
      skipped.forEach(key => locked.push(key));
      const blocked = decisions.filter(({ result }) => result === 'parents_not_succeeded').map(({ item }) => item);
      left = decisions.some(isWritten) ? blocked : [];
    }
    await this.#continuations.afterRequeue(keys.filter(key => results.get(rowKeyOf(key)) === 'awaiting'));

    for (const key of locked) {
      results.set(rowKeyOf(key), await this.one(key, options));
    }

    return keys
      .map(key => results.get(rowKeyOf(key)) ?? 'not_found')
      .map(result => (isRequeued(result) ? result : null));
  }

  /** Requeues a job and the descendants that were cancelled because of it, in one transaction. */
  async withDescendants(key: JobKey, options: RequeueOptions): Promise<FamilyAnswer> {
    const { session, hints } = this.#deps;
    const action = requeue({ ...options, children: true });

    const { answer, children } = await session.atomically(async run => {
      const within = { ...this.#deps, session: sessionWithin(session, run) };
      const [root] = (await applyTransitions(within, [key], requestFor(action))).decisions;
      const answer = root?.result ?? 'not_found';
      if (isRequeued(answer)) {
        await redoSteps(within, run, key, options);
      }
      const children =
        isRequeued(answer) || !needsRootRequeued(options) ? await requeueDescendants(within, key, options) : [];

      const requeued = isRequeued(answer) ? [{ ...key, state: answer }, ...children] : children;
      await this.#audit.note(
        run,
        options,
        requeued.map(job => action.auditNote(job, job.state)),
      );
      return { answer, children };
    });

    if (answer === 'queued' || children.some(({ state }) => state === 'queued')) {
      hints.send({ kind: 'due' });
    }
    const rechecked = await this.#recheckParents(key, answer);
    for (const awaiting of slicesOf(
      children.filter(({ state }) => state === 'awaiting'),
      maxKeys,
    )) {
      await this.#continuations.afterRequeue(awaiting);
    }

    return { answer: rechecked, children };
  }

  async #recheckParents(key: JobKey, result: RetryAnswer): Promise<RetryAnswer> {
    if (result !== 'awaiting') {
      return result;
    }

    const { queued, cancelled } = await this.#continuations.afterRequeue([key]);
    return queued > 0 ? 'queued' : cancelled > 0 ? 'parents_not_succeeded' : 'awaiting';
  }
}

/**
 * Requeues the cancelled children of `root`, then their children, and so on. A child with another parent that didn't
 * succeed is checked again when that parent is requeued.
 */
async function requeueDescendants(deps: StoreDeps, root: JobKey, options: RequeueOptions): Promise<Requeued[]> {
  const { read, tables } = deps.session;
  const request = requestFor(requeueDescendant(options));
  const parents = [root];
  const requeued: Requeued[] = [];

  while (parents.length > 0) {
    const parentKeys = parents.splice(0, maxKeys).map(hashedKey);
    const rows = await read(cancelledChildren(tables, deps.dialect.childrenOf(tables, parentKeys), read.currentRead));
    const children = rows.map(({ id }) => ({ scope: root.scope, id: id as string }));

    for (const keys of slicesOf(children, maxKeys)) {
      for (const { item, result } of (await applyTransitions(deps, keys, request)).decisions) {
        if (isRequeued(result)) {
          requeued.push({ ...item, state: result });
          parents.push(item);
        }
      }
    }
  }

  return requeued;
}
