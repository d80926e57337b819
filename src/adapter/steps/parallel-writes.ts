import {
  ChangeSetType,
  RawQueryFragment,
  ReferenceKind,
  Utils,
  type EntityProperty,
  type UnitOfWork,
} from '@mikro-orm/core';
import type { StepError } from '../../core/job/steps.ts';
import { rowKeyOf, snapshotOf, type Values } from '../transactions/state/entity-graph.ts';
import type { Owner } from './entity-owners.ts';
import { lostUpdate } from './refusals.ts';

/** Bounds the memory of a step that updates rows in a loop. */
const maxWrites = 10_000;

interface Write {
  readonly owner: Owner;
  /** The value that it has replaced. */
  readonly before: unknown;
  readonly transaction: unknown;
}

/**
 * Finds lost updates among the parallel steps of an attempt. Each has its own instance of a row, so two that change an
 * amount from the same value overwrite each other.
 */
export class ParallelWrites {
  /** For each running step, the steps that have ended since it began. */
  readonly #running = new Map<Owner, Set<Owner>>();
  /** By row and property. */
  readonly #latest = new Map<string, Write>();

  began(owner: Owner): void {
    this.#running.set(owner, new Set());
  }

  ended(owner: Owner): void {
    this.#running.delete(owner);
    for (const endedSince of this.#running.values()) endedSince.add(owner);
    if (this.#running.size === 0) this.#latest.clear();
  }

  rolledBack(owner: Owner, transaction: unknown): void {
    for (const [key, write] of this.#latest) {
      // A flush outside a transaction begins its own after `onFlush`.
      if (write.owner === owner && (write.transaction ?? transaction) === transaction) this.#latest.delete(key);
    }
  }

  /** Call from `onFlush`. @returns the error, if the flush would overwrite what a parallel step has written */
  checkFlush(owner: Owner, unitOfWork: UnitOfWork, transaction: unknown): StepError | undefined {
    const endedSince = this.#running.get(owner);
    if (endedSince === undefined) return undefined;

    for (const { type, entity, meta, payload } of unitOfWork.getChangeSets()) {
      // An optimistic lock finds the conflict itself.
      if (type !== ChangeSetType.UPDATE || meta.versionProperty) continue;

      for (const [name, value] of Object.entries(payload as Values)) {
        const before = snapshotOf(entity)?.[name];
        if (before === undefined || !isCumulative(meta.properties[name])) continue;

        const key = `${name} ${rowKeyOf(entity)}`;
        const other = this.#latest.get(key);
        const isParallel =
          other && other.owner !== owner && (this.#running.has(other.owner) || endedSince.has(other.owner));
        if (isParallel && Utils.equals(other.before, before) && !(value instanceof RawQueryFragment)) {
          return lostUpdate(owner.step!, other.owner.step!, entity, name);
        }
        if (other !== undefined || this.#latest.size < maxWrites) this.#latest.set(key, { owner, before, transaction });
      }
    }

    return undefined;
  }
}

/** Whether a new value usually builds on the old one, unlike a status, a date or a key. */
function isCumulative(property: EntityProperty | undefined): boolean {
  if (property?.kind !== ReferenceKind.SCALAR || property.enum || property.onUpdate) return false;

  return (
    ['number', 'bigint'].includes(property.runtimeType) ||
    /decimal|numeric|bigint|json|array|\[]/i.test(`${property.type} ${property.columnTypes?.[0]}`)
  );
}
