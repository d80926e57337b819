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

/** Bound the memory of a step that updates rows in a loop. */
const maxProperties = 10_000;
const maxWritesPerProperty = 1_000;

interface Write {
  readonly owner: Owner;
  /** The value that it has replaced. */
  readonly before: unknown;
  readonly after: unknown;
  readonly transaction: unknown;
}

/**
 * Finds lost updates among the parallel steps of an attempt. Each has its own instance of a row, so two that change an
 * amount from the same value overwrite each other.
 */
export class ParallelWrites {
  /** For each running step, the steps that have ended since it began. */
  readonly #running = new Map<Owner, Set<Owner>>();
  /** By row and property, oldest first. */
  readonly #writes = new Map<string, Write[]>();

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
    const isKept = (write: Write) => write.owner !== owner || (write.transaction ?? transaction) !== transaction;
    for (const [key, writes] of this.#writes) this.#writes.set(key, writes.filter(isKept));
  }

  /** Call from `onFlush`. @returns the error, if the flush would overwrite what a parallel step has written */
  checkFlush(owner: Owner, unitOfWork: UnitOfWork, transaction: unknown): StepError | undefined {
    const endedSince = this.#running.get(owner);
    if (endedSince === undefined) return undefined;

    const isParallel = (other: Owner) => other !== owner && (this.#running.has(other) || endedSince.has(other));

    for (const { type, entity, meta, payload } of unitOfWork.getChangeSets()) {
      // An optimistic lock finds the conflict itself.
      if (type !== ChangeSetType.UPDATE || meta.versionProperty) continue;

      for (const [name, after] of Object.entries(payload as Values)) {
        const [property, before] = [meta.properties[name], snapshotOf(entity)?.[name]];
        if (before === undefined || !isCompared(property)) continue;

        const key = `${name} ${rowKeyOf(entity)}`;
        const writes = this.#writes.get(key) ?? [];
        const write = { owner, before, after, transaction };
        // The row may have returned to the value that this step has read.
        const isCurrent = Utils.equals(writes.at(-1)?.after, before);
        const lost = !isCurrent && writes.find(other => isParallel(other.owner) && overwrites(write, other, property));
        if (lost) return lostUpdate(owner.step!, lost.owner.step!, entity, name);

        if (writes.length > 0 || this.#writes.size < maxProperties) {
          this.#writes.set(key, [...writes.slice(0, maxWritesPerProperty - 1), write]);
        }
      }
    }

    return undefined;
  }
}

function isCompared(property: EntityProperty | undefined): property is EntityProperty {
  if (property?.kind !== ReferenceKind.SCALAR || property.enum || property.onUpdate) return false;

  return isCumulative(property) || property.runtimeType === 'string';
}

/** Whether `write` builds on a value that `other` has replaced. */
function overwrites({ before, after }: Write, other: Write, property: EntityProperty): boolean {
  if (after instanceof RawQueryFragment || !Utils.equals(other.before, before)) return false;
  if (isCumulative(property)) return true;

  if (typeof before !== 'string' || typeof after !== 'string' || before === '') return false;

  return after.startsWith(before) || after.endsWith(before);
}

/** Whether a new value usually builds on the old one, unlike a status, a date or a key. */
function isCumulative(property: EntityProperty): boolean {
  return (
    ['number', 'bigint'].includes(property.runtimeType) ||
    /decimal|numeric|bigint|json|array|\[]/i.test(`${property.type} ${property.columnTypes?.[0]}`)
  );
}
