import type { UnitOfWork } from '@mikro-orm/core';
import type { StepError } from '../../core/job/steps.ts';
import { UpdateLog } from '../handlers/lost-updates.ts';
import type { Owner } from './entity-owners.ts';
import { lostUpdate } from './refusals.ts';

/**
 * Finds lost updates among the parallel steps of an attempt. Each has its own instance of a row, so two that change an
 * amount from the same value overwrite each other.
 */
export class ParallelWrites {
  /** For each running step, the steps that have ended since it began. */
  readonly #running = new Map<Owner, Set<Owner>>();
  readonly #writes = new UpdateLog<{ readonly owner: Owner; readonly transaction: unknown }>();

  began(owner: Owner): void {
    this.#running.set(owner, new Set());
  }

  ended(owner: Owner): void {
    this.#running.delete(owner);
    for (const endedSince of this.#running.values()) endedSince.add(owner);
    if (this.#running.size === 0) this.#writes.clear();
  }

  rolledBack(owner: Owner, transaction: unknown): void {
    // A flush outside a transaction begins its own after `onFlush`.
    this.#writes.forget(write => write.owner === owner && (write.transaction ?? transaction) === transaction);
  }

  /** Call from `onFlush`. @returns the error, if the flush would overwrite what a parallel step has written */
  checkFlush(owner: Owner, unitOfWork: UnitOfWork, transaction: unknown): StepError | undefined {
    const endedSince = this.#running.get(owner);
    if (endedSince === undefined) return undefined;

    const isParallel = (other: Owner) => other !== owner && (this.#running.has(other) || endedSince.has(other));
    const lost = this.#writes.record(
      unitOfWork,
      () => ({ owner, transaction }),
      other => isParallel(other.owner),
    );

    return lost && lostUpdate(owner.step!, lost.writer.owner.step!, lost.entity, lost.property);
  }
}
