import { helper, type EntityManager } from '@mikro-orm/core';
import { InvalidSubmissionError } from '../../../core/basics/errors.ts';
import { undefinedIdField } from '../../../core/job/missing-id.ts';
import { InvalidMessageError } from '../../../core/messages/message.ts';
import { entitiesOf, reachableFrom } from './entity-graph.ts';

/**
 * Refuses a payload whose `id` or `…Id` is `undefined` while an entity lacks its key: JSON would omit the field, and the
 * row would commit with a job that can't find it. At any other time the field is taken to be optional.
 *
 * @param items submissions or publications
 */
export function refuseMissingId(em: EntityManager, kind: 'job' | 'message', items: readonly object[]): void {
  const item = items.find(each => Reflect.get(each, undefinedIdField) !== undefined);
  // The call that follows reports an argument that is no EntityManager.
  const entity = item && typeof em?.getContext === 'function' && entityWithoutKey(em.getContext(false));
  if (!entity) return;

  const call = kind === 'job' ? 'jobs.stageAndFlush' : 'jobs.outbox.addAndFlush';
  const rule =
    `have no id that isn't generated yet; \`${Reflect.get(item, undefinedIdField)}\` is undefined while a new ` +
    `${helper(entity).__meta.className} has no primary key. Flush before \`create()\`, or write ` +
    `\`${call}(em, () => definition.create(…))\`. If the field is optional, omit it or pass null`;
  throw kind === 'job' ? new InvalidSubmissionError('payload', rule) : new InvalidMessageError('payload', rule);
}

function entityWithoutKey(em: EntityManager): object | undefined {
  const roots = [...em.getUnitOfWork(false).getPersistStack(), ...entitiesOf(em)];
  return reachableFrom(roots)
    .values()
    .find(entity => !helper(entity).hasPrimaryKey());
}
