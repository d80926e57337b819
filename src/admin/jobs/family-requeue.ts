import type { Micros } from '../../core/basics/clock.ts';
import { keyText, type JobKey } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import type { JobFilter, ListPosition } from '../../core/contracts/job-queries.ts';
import type { DeferredJob, Descendants } from '../../core/contracts/operator-actions.ts';
import type { JobLister } from '../../core/contracts/store.ts';
import { emitResurrected, emitRetried, isRequeued } from '../../core/events/event-stream.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import type { ControlStores } from '../with-stores.ts';
import {
  bulk,
  bulkBatch,
  checkedBulk,
  requeueMany,
  type BulkActor,
  type BulkAnswer,
  type BulkOptions,
  type BulkRules,
  type ChangeMany,
} from './bulk.ts';
import { requeueWithDescendants } from './requeue.ts';

interface Parts extends Pick<ControlStores, 'jobs' | 'events'> {
  readonly lister: JobLister;
  readonly budget: 'rest' | 'fresh';
  readonly getActor: BulkActor;
}

/**
 * A bulk retry with `children`. Executors start a job as soon as it is requeued, so a descendant with a limit key returns
 * at its own place in the order of creation. The others return in their parent's transaction.
 */
export class FamilyRequeue {
  readonly #parts: Parts;
  readonly #requeued = new Set<string>();
  #deferred: DeferredJob[] = [];
  /** The matching jobs and descendants that were requeued, or that a preview would requeue. */
  #total = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async run(filter: JobFilter, options: BulkOptions, rules: BulkRules): Promise<BulkAnswer> {
    const { preview, onProgress } = checkedBulk(options);
    const how = { ...options, onProgress: (soFar: BulkAnswer) => onProgress?.(this.#withDependents(soFar)) };
    const change: ChangeMany = (keys, onlyIf) => this.#change(keys, onlyIf);
    let passed: JobKey[] = [];
    const changeableAmong = async (page: JobSnapshot[]) => {
      // Only a job with a limit key is met again, or a child in a preview. The others needn't fill the memory.
      passed.forEach(key => this.#requeued.delete(keyText(key)));
      passed = page.filter(job => (preview ? job.failureReason !== 'cancelled_by_parent' : job.limitKey === undefined));
      const changeable = await (rules.changeableAmong?.(page) ?? page);
      if (preview) await this.#notePreviewed(changeable);

      return changeable;
    };
    let answer: BulkAnswer;
    let extra: number;
    try {
      answer = await bulk(this.#parts.lister, filter, how, change, { ...rules, changeableAmong });
    } finally {
      // Also after `onProgress` has thrown: the parents no longer match, so a second call wouldn't find these children.
      extra = await this.#finish(filter);
    }

    return this.#withDependents({ matched: answer.matched + extra, affected: answer.affected + extra });
  }

  #withDependents(answer: BulkAnswer): BulkAnswer {
    return this.#total > answer.affected ? { ...answer, dependents: this.#total - answer.affected } : answer;
  }

  /** Notes jobs and their cancelled descendants as if they were requeued, each once. */
  async #notePreviewed(matches: readonly JobKey[]): Promise<void> {
    const { jobs } = this.#parts;
    const levels = slicesOf(matches, bulkBatch);
    for (const level of levels) {
      const keys = [...new Map(level.map(key => [keyText(key), key])).values()].filter(key => this.#isRemaining(key));
      this.#note({ children: keys });

      const areParents = await jobs.areParents(keys);
      const parents = keys.filter((_, index) => areParents[index]);
      for (const ofScope of Map.groupBy(parents, ({ scope }) => scope).values()) {
        levels.push(...slicesOf(await jobs.cancelledChildren(ofScope), bulkBatch));
      }
    }
  }

  #isRemaining(key: JobKey): boolean {
    return !this.#requeued.has(keyText(key));
  }

  async #change(keys: readonly ListPosition[], onlyIf: JobFilter): ReturnType<ChangeMany> {
    const { jobs, events, budget, getActor } = this.#parts;
    const isRemaining = (key: JobKey) => this.#isRemaining(key);
    const childless: ListPosition[] = [];
    const requeueChildless = async () => {
      const batch = childless.splice(0).filter(isRemaining);
      if (batch.length === 0) return;

      const unchanged = new Set((await requeueMany(jobs, events, budget, getActor)(batch, onlyIf)).unchanged);
      this.#note({ children: batch.filter(key => !unchanged.has(key)) });
    };

    const remaining = keys.filter(isRemaining);
    const areParents = await jobs.areParents(remaining);
    for (const [index, job] of remaining.entries()) {
      const key = { scope: job.scope, id: job.id };
      if (this.#deferred.length > 0 && this.#deferred[0]!.createdAt <= job.createdAt) {
        await requeueChildless();
        await this.#requeueDeferred(job.createdAt);
      }
      if (!areParents[index] || (await jobs.cancelledChildren([key])).length === 0) {
        childless.push(job);
        continue;
      }

      await requeueChildless();
      const keyedUntil = Math.min((remaining[index + 1] ?? job).createdAt, this.#deferred[0]?.createdAt ?? Infinity);
      const how = { budget, ...(await getActor()), onlyIf, keyedUntil };
      const family = await requeueWithDescendants(jobs, events, key, how);
      if (isRequeued(family.answer)) this.#note({ children: [key] });
      this.#note(family);
    }

    await requeueChildless();
    const unchanged = keys.filter(isRemaining);

    return { affected: keys.length - unchanged.length, unchanged };
  }

  /** Requeues the descendants that are still deferred, after the older matches of their keys. @returns how many of those */
  async #finish(filter: JobFilter): Promise<number> {
    let affected = 0;
    while (this.#deferred.length > 0) {
      const until = this.#deferred.at(-1)!.createdAt;
      const newest = new Map(this.#deferred.map(({ limitKey, createdAt }) => [limitKey, createdAt]));
      const older = await bulk(
        this.#parts.lister,
        filter,
        { limit: 'all' },
        (keys, onlyIf) => this.#change(keys, onlyIf),
        {
          isOldestFirst: true,
          until,
          changeableAmong: page =>
            page.filter(job => +job.createdAt * 1000 <= (newest.get(job.limitKey!) ?? -1) && this.#isRemaining(job)),
        },
      );
      affected += older.affected;
      await this.#requeueDeferred(until);
    }

    return affected;
  }

  async #requeueDeferred(keyedUntil: Micros): Promise<void> {
    const { jobs, events, budget, getActor } = this.#parts;
    const due = this.#deferred.filter(({ createdAt }) => createdAt <= keyedUntil);
    const keys = new Map(due.map(({ scope, id }) => [keyText({ scope, id }), { scope, id }]));
    const by = await getActor();

    const descendants = await jobs.returnDescendants([...keys.values()], { budget, ...by, keyedUntil });
    this.#deferred = this.#deferred.slice(due.length);
    this.#note(descendants);
    for (const child of descendants.children) {
      (budget === 'rest' ? emitRetried : emitResurrected)(events, child, child.state, by);
    }
  }

  #note({ children, deferred }: Pick<Descendants, 'deferred'> & { readonly children: readonly JobKey[] }): void {
    children.forEach(key => this.#requeued.add(keyText(key)));
    this.#total += children.length;
    if (deferred) this.#deferred = this.#deferred.concat(deferred).sort((a, b) => a.createdAt - b.createdAt);
  }
}
