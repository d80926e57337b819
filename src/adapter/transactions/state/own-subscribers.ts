import {
  EventManager,
  type EntityManager,
  type EntityMetadata,
  type EventSubscriber,
  type EventType,
} from '@mikro-orm/core';

/** Marks the library's subscribers that listen to a flush or precede a commit. Registered, for the CommonJS copy. */
export const ownSubscriber = Symbol.for('mikro-orm-jobs.ownSubscriber');

export type OwnSubscriber = EventSubscriber & { readonly [ownSubscriber]: true };

/** Whether a hook or subscriber of the application listens to one of these events of an entity. */
export function hasApplicationListeners(em: EntityManager, events: EventType[], meta: EntityMetadata): boolean {
  const subscribers = [...em.getEventManager().getSubscribers()].filter(each => !(ownSubscriber in each));
  const manager = new EventManager(subscribers);

  return events.some(event => manager.hasListeners(event, meta));
}
