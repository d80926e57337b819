import {
  ChangeSetType,
  JsonType,
  parseJsonSafe,
  RawQueryFragment,
  ReferenceKind,
  Utils,
  type EntityProperty,
  type UnitOfWork,
} from '@mikro-orm/core';
import { rowKeyOf, snapshotOf, type Values } from '../transactions/state/entity-graph.ts';

/** These bound the memory of code that updates rows in a loop. */
const maxProperties = 10_000;
const maxWritesPerProperty = 1_000;

const decimalFormats = new Map<number, Intl.NumberFormat>();

interface Write<Writer> {
  readonly writer: Writer;
  /** The value that it has replaced. */
  readonly before: unknown;
  readonly after: unknown;
}

export interface LostUpdate<Writer> {
  readonly entity: object;
  readonly property: string;
  /** Whose write would be lost. */
  readonly writer: Writer;
}

/** Remembers the updates of flushes, to find one that builds on a value which another instance of its row has replaced. */
export class UpdateLog<Writer> {
  /** By row and property, oldest first. */
  readonly #writes = new Map<string, Array<Write<Writer>>>();

  /**
   * Call from `onFlush`. Records the flush's updates, unless it returns the one that they would lose.
   *
   * @param isRival whether the entity's instance may have missed that writer's update
   */
  record(
    unitOfWork: UnitOfWork,
    writerOf: (entity: object) => Writer,
    isRival: (other: Writer, entity: object) => boolean,
  ): LostUpdate<Writer> | undefined {
    for (const { type, entity, meta, payload } of unitOfWork.getChangeSets()) {
      // An optimistic lock finds the conflict itself.
      if (type !== ChangeSetType.UPDATE || meta.versionProperty) continue;

      for (const [name, after] of Object.entries(payload as Values)) {
        const [property, before] = [meta.properties[name], snapshotOf(entity)?.[name]];
        if (before === undefined || !isCompared(property)) continue;

        const key = `${name} ${rowKeyOf(entity)}`;
        const writes = this.#writes.get(key) ?? [];
        const write = { writer: writerOf(entity), before, after };
        // The row may have returned to the value that this instance has read.
        const isCurrent = isSameValue(writes.at(-1)?.after, before, property);
        const lost =
          !isCurrent && writes.find(other => isRival(other.writer, entity) && overwrites(write, other, property));
        if (lost) return { entity, property: name, writer: lost.writer };

        if (writes.length > 0 || this.#writes.size < maxProperties) {
          this.#writes.set(key, [...writes.slice(0, maxWritesPerProperty - 1), write]);
        }
      }
    }

    return undefined;
  }

  forget(isUndone: (writer: Writer) => boolean): void {
    const isKept = ({ writer }: Write<Writer>) => !isUndone(writer);
    for (const [key, writes] of this.#writes) this.#writes.set(key, writes.filter(isKept));
  }

  clear(): void {
    this.#writes.clear();
  }
}

/** `Intl` rounds a string's exact digits half away from zero, as a database does. `toFixed()` rounds the binary value. */
function decimalFormat(scale: number): Intl.NumberFormat {
  const options = { maximumFractionDigits: Math.min(Math.max(scale, 0), 100), signDisplay: 'negative' } as const;
  return decimalFormats.getOrInsertComputed(scale, () => new Intl.NumberFormat('en', options));
}

/** A database rounds a decimal to its scale, and may reorder the keys of JSON. */
function isSameValue(one: unknown, other: unknown, property: EntityProperty): boolean {
  const asStored = (value: unknown) => {
    if (typeof value !== 'string' && typeof value !== 'number') return value;
    if (property.scale != null) return decimalFormat(property.scale).format(value as number);

    return typeof value === 'string' && property.customType instanceof JsonType ? parseJsonSafe<unknown>(value) : value;
  };

  return Utils.equals(asStored(one), asStored(other));
}

function isCompared(property: EntityProperty | undefined): property is EntityProperty {
  if (property?.kind !== ReferenceKind.SCALAR || property.enum || property.onUpdate) return false;

  return isCumulative(property) || property.runtimeType === 'string';
}

/** Whether `write` builds on a value that `other` has replaced. */
function overwrites({ before, after }: Write<unknown>, other: Write<unknown>, property: EntityProperty): boolean {
  if (after instanceof RawQueryFragment || !isSameValue(other.before, before, property)) return false;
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
