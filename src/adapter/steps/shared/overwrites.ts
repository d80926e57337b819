import {
  ChangeSetType,
  helper,
  RawQueryFragment,
  Utils,
  type EntityManager,
  type EntityProperty,
  type FlushEventArgs,
  type UnitOfWork,
} from '@mikro-orm/core';
import { differences } from '../../handlers/pending-changes.ts';
import type { Values } from '../../transactions/entity-graph.ts';
import { classOf, groupsOf } from './reload-entities.ts';

interface Update {
  readonly entity: object;
  /** The column values that the entity has read. */
  readonly original: Values;
  readonly properties: readonly EntityProperty[];
}

export interface Overwrite {
  readonly entity: string;
  readonly property: string;
}

/**
 * Finds updates that replace a value which their entity has never seen. No event shows that, so it reads the rows. It
 * does so before a step or `job.transactional()` first updates each property, and reports an intended overwrite too. It
 * misses an outdated value that is only read, or copied to another entity. It skips entities that have a version
 * property or were upserted, and foreign keys of several columns.
 */
export class Overwrites {
  /** The database may have rounded what the attempt has written, so those properties aren't compared again. */
  readonly #written = new WeakMap<object, readonly string[]>();

  /** Call from `onFlush`. It sends one query per class, and never rejects. */
  async find({ em, uow }: FlushEventArgs, isChecked: (entity: object) => boolean): Promise<Overwrite | undefined> {
    for (const updates of groupsOf(this.#updatesToCompare(uow, isChecked), ({ entity }) => classOf(entity))) {
      // If the database is at fault, the flush reports that with its own statement.
      const overwrite = await compareWithRows(em, updates).catch(() => undefined);
      if (overwrite !== undefined) return overwrite;
    }

    return undefined;
  }

  /** Call from `afterFlush`, when the change sets include what hooks have assigned. */
  flushed(unitOfWork: UnitOfWork): void {
    for (const { entity, payload } of unitOfWork.getChangeSets()) {
      this.#written.set(entity, [...new Set([...(this.#written.get(entity) ?? []), ...Object.keys(payload)])]);
    }
  }

  upserted(entity: object): void {
    this.#written.set(entity, Object.keys(helper(entity).__meta.properties));
  }

  #updatesToCompare(unitOfWork: UnitOfWork, isChecked: (entity: object) => boolean): Update[] {
    return unitOfWork.getChangeSets().flatMap(({ entity, type, meta, payload, originalEntity }) => {
      const isUpdate = type === ChangeSetType.UPDATE || type === ChangeSetType.UPDATE_EARLY;
      if (!isUpdate || meta.versionProperty || !isChecked(entity) || !meta.getPrimaryProps().every(isOneColumn)) {
        return [];
      }

      const original: Values = { ...originalEntity };
      const properties = meta.props.filter(property => {
        const { name, onUpdate, concurrencyCheck } = property;
        const isFirst = name in payload && original[name] !== undefined && !this.#written.get(entity)?.includes(name);
        // A `raw()` value is computed from the current row.
        return (
          isFirst &&
          isOneColumn(property) &&
          !onUpdate &&
          !concurrencyCheck &&
          !(payload[name] instanceof RawQueryFragment)
        );
      });
      const hasKey = meta.primaryKeys.every(name => original[name] != null);

      return hasKey && properties.length > 0 ? [{ entity, original, properties }] : [];
    });
  }
}

/** Reads through the driver, which runs no hooks or filters, and on the connection that the flush is about to use. */
async function compareWithRows(em: EntityManager, updates: readonly Update[]): Promise<Overwrite | undefined> {
  const first = helper(updates[0]!.entity);
  const keys: readonly string[] = first.__meta.primaryKeys;
  const keyOf = (row: Values) => Utils.getPrimaryKeyHash(keys.map(name => row[name] as string));
  const where = { $or: updates.map(({ original }) => Object.fromEntries(keys.map(name => [name, original[name]]))) };
  const rows: Values[] = await em.getDriver().find<object>(first.__meta.class as never, where as never, {
    fields: [
      ...new Set([...keys, ...updates.flatMap(({ properties }) => properties.map(({ name }) => name))]),
    ] as never,
    schema: first.getSchema(),
    ctx: em.getTransactionContext<unknown>(),
    connectionType: 'write',
  });

  const stored = new Map(rows.map(row => [keyOf(row), row]));
  for (const update of updates) {
    const row = stored.get(keyOf(update.original));
    const property = row && update.properties.find(each => differs(em, update, each, row[each.name]));
    if (property !== undefined) return { entity: first.__meta.className, property: property.name };
  }

  return undefined;
}

/** A snapshot and a row can hold one value in different forms, such as JSON as a string, or a date as a number. */
function differs(em: EntityManager, { entity, original }: Update, property: EntityProperty, stored: unknown): boolean {
  const { name, customType } = property;
  const known = original[name];
  const isKnown = (column: unknown) => differences(em, entity, { [name]: known }, { [name]: column }).length === 0;
  if (stored === undefined || isKnown(stored)) {
    return false;
  }
  if (stored === null || known === null) {
    return true;
  }
  if (!customType) {
    return property.runtimeType !== 'Date' || new Date(known as Date).getTime() !== new Date(stored as Date).getTime();
  }

  const platform = em.getPlatform();
  const value: unknown = customType.convertToJSValue(stored, platform);
  return (
    !isKnown(customType.convertToDatabaseValue(value, platform, { mode: 'serialization' })) &&
    value !== customType.convertToJSValue(known, platform)
  );
}

function isOneColumn({ fieldNames }: EntityProperty): boolean {
  return fieldNames?.length === 1;
}
