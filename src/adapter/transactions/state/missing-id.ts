import { helper, type EntityManager, type EntityMetadata } from '@mikro-orm/core';
import { InvalidSubmissionError } from '../../../core/basics/errors.ts';
import { undefinedIdsField, type KeylessEntity } from '../../../core/job/missing-id.ts';
import { InvalidMessageError } from '../../../core/messages/message.ts';
import { entitiesOf, reachableFrom } from './entity-graph.ts';

/**
 * Refuses a payload whose `id` or `…Id` is `undefined` while an entity lacks its key: JSON would omit the field, and the
 * row would commit with a job that can't find it. At any other time the field is taken to be optional.
 *
 * @param items submissions or publications
 */
export function refuseMissingId(em: EntityManager, kind: 'job' | 'message', items: readonly object[]): void {
  const fields = new Set(items.flatMap(each => (Reflect.get(each, undefinedIdsField) as string[] | undefined) ?? []));
  // The call that follows reports an argument that is no EntityManager.
  if (fields.size === 0 || typeof em?.getContext !== 'function') return;

  const keyless = keylessIn(em);
  const field = fields.values().find(each => keyless(each) !== undefined);
  if (field === undefined) return;

  const call = kind === 'job' ? 'jobs.stageAndFlush' : 'jobs.outbox.addAndFlush';
  const rule =
    `have no id that isn't generated yet; \`${field}\` is undefined while a new ${keyless(field)} has no primary key. ` +
    `Flush before \`create()\`, or write \`${call}(em, () => definition.create(…))\`. If the field is optional, omit ` +
    'it or pass null';
  throw kind === 'job' ? new InvalidSubmissionError('payload', rule) : new InvalidMessageError('payload', rule);
}

/** For the values of steps, `job.once()` and results. Their work may have had its effect, so only the class's name counts. */
export function namedKeylessIn(em: EntityManager): KeylessEntity {
  return keylessIn(em, namesClass);
}

/** Inspects the calling code's EntityManager at the first question. Most values raise none. */
export function keylessIn(em: EntityManager, means = mayMean): KeylessEntity {
  let keyless: EntityMetadata[] | undefined;
  const answers = new Map<string, string | undefined>();

  return field =>
    answers.getOrInsertComputed(field, () => {
      keyless ??= classesWithoutKey(em.getContext(false));
      return keyless.find(meta => means(plain(field).slice(0, -2), meta, em))?.className;
    });
}

function classesWithoutKey(em: EntityManager): EntityMetadata[] {
  const roots = [...em.getUnitOfWork(false).getPersistStack(), ...entitiesOf(em)];
  const entities = [...reachableFrom(roots)].filter(entity => !helper(entity).hasPrimaryKey());

  return [...new Set(entities.map(entity => helper(entity).__meta))];
}

function plain(name: string): string {
  return name.replaceAll('_', '').toLowerCase();
}

/** @param stem a field's name without its `Id`. That of `id` is empty, and matches every class */
function namesClass(stem: string, meta: EntityMetadata): boolean {
  const own = plain(meta.className);
  return own.includes(stem) || stem.includes(own);
}

/** False only if the field names other classes, directly or through relations, as `couponId` names `Coupon`. */
function mayMean(stem: string, meta: EntityMetadata, em: EntityManager): boolean {
  if (namesClass(stem, meta)) return true;

  const named = [...em.getMetadata()].flatMap(each => [
    ...(plain(each.className) === stem ? [each] : []),
    ...each.relations.filter(({ name }) => plain(name) === stem).map(({ targetMeta }) => targetMeta),
  ]);
  const prototype = meta.prototype as object;
  const isRelated = (other: EntityMetadata | undefined) =>
    other === undefined || other.root === meta.root || Object.prototype.isPrototypeOf.call(other.prototype, prototype);

  return named.length === 0 || named.some(isRelated);
}
