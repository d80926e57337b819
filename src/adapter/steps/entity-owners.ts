import { helper, ReferenceKind, type EntityManager, type UnitOfWork } from '@mikro-orm/core';
import { listedName, type StepError } from '../../core/job/steps.ts';
import { isChanged } from '../handlers/pending-changes.ts';
import { entitiesOf, isLoaded, isStored, targetsOf } from '../transactions/state/entity-graph.ts';
import { changedAfterStep, foreignRelation, foreignWrite } from './refusals.ts';

/** Bounds the entities of one owner that are compared repeatedly, or kept after they have left their identity map. */
const sampleSize = 1000;
/** How many entities of its middle rounds a loop compares in each round. It covers a short loop as a whole. */
const middleSampleSize = 200;

/** One run of a step, page or final transaction, or the code outside them. */
export class Owner {
  /** Undefined outside steps. */
  readonly step: string | undefined;
  /** Its first and its latest entities. */
  readonly sample: object[] = [];
  #count = 0;

  constructor(step?: string) {
    this.step = step;
  }

  add(entity: object): void {
    const half = sampleSize / 2;
    this.sample[this.#count < sampleSize ? this.#count : half + (this.#count % half)] = entity;
    this.#count++;
  }
}

/**
 * Knows which step has loaded or created each entity of an attempt, and finds writes by any other. A flush shows those
 * that it can reach. The rest takes comparisons with snapshots, which cover the first and the latest round of a loop or
 * iteration, because comparing all rounds each time would be quadratic.
 */
export class EntityOwners {
  readonly outside = new Owner();
  readonly #em: EntityManager;
  readonly #owners = new WeakMap<object, Owner>();
  /** The entities of ended steps, by listed name. */
  readonly #rounds = new Map<string, { readonly first: object[]; latest: object[] }>();
  /** The earliest entities of other rounds, all of which are compared when a loop or the attempt has ended. */
  readonly #middle: object[] = [];

  constructor(em: EntityManager) {
    this.#em = em;
  }

  claim(owner: Owner, entity: object): void {
    if (!this.#owners.has(entity)) {
      this.#owners.set(entity, owner);
      owner.add(entity);
    }
  }

  /** Call from `onFlush`. @returns the error, if the flush writes or refers to another owner's entity */
  checkFlush(writer: Owner, unitOfWork: UnitOfWork): StepError | undefined {
    const changeSets = unitOfWork.getChangeSets();
    const collections = unitOfWork
      .getCollectionUpdates()
      .filter(each => each.property.kind === ReferenceKind.MANY_TO_MANY);
    let managed: Set<object> | undefined;

    // No event announces an entity from a constructor. Any other unknown one comes from a cache of the application.
    for (const { entity } of changeSets.filter(each => !this.#owners.has(each.entity))) {
      const isOwn =
        !isStored(entity) || !isLoaded(entity) || (managed ??= new Set(unitOfWork.getIdentityMap())).has(entity);
      this.claim(isOwn ? writer : this.outside, entity);
    }

    const written = [
      ...changeSets.map(each => each.entity),
      ...collections.filter(each => each.property.owner).map(each => each.owner),
    ];
    const foreign = written.find(entity => (this.#owners.get(entity) ?? writer) !== writer);
    if (foreign !== undefined) {
      return foreignWrite(writer.step, foreign, this.#stepOf(foreign));
    }

    const related = [
      ...changeSets.flatMap(({ entity }) => foreignKeyTargets(entity)),
      ...collections.filter(each => this.#owners.get(each.owner) === writer).flatMap(each => each.getItems(false)),
    ].find(entity => this.#owners.get(entity) !== writer && this.#stepOf(entity) !== undefined);

    return related && foreignRelation(writer.step, related, this.#stepOf(related)!);
  }

  /**
   * Call when a step begins. The handler may change the entities of its own forks, but a step must not.
   *
   * @returns a check to run before the step is stored
   */
  watchDuring(step: string): () => StepError | undefined {
    const outside = this.outside.sample.filter(entity => !this.#isChanged(entity));

    return () => {
      const changed = outside.find(entity => this.#isChanged(entity));
      return changed === undefined ? this.checkEnded(step) : foreignWrite(step, changed, undefined);
    };
  }

  /** @returns the error, if an entity has changed since its step ended */
  checkEnded(step?: string): StepError | undefined {
    if (this.#rounds.size === 0) return undefined;

    const isLaterRound = step !== undefined && this.#rounds.has(listedName(step));
    const rounds = [...this.#rounds.values()].flatMap(({ first, latest }) => [first, latest]);
    const groups = isLaterRound
      ? [...rounds.map(each => each.slice(0, sampleSize)), this.#middle.slice(0, middleSampleSize)]
      : [...rounds, this.#middle];

    for (const entities of groups) {
      const changed = entities.find(entity => this.#isChanged(entity));
      if (changed !== undefined) return changedAfterStep(step, changed, this.#stepOf(changed)!);
    }
    return undefined;
  }

  /** Begins to watch the entities of a step that has ended. @param forks its EntityManagers */
  ended(owner: Owner, forks: readonly EntityManager[]): void {
    if (owner.sample.length === 0 && this.#rounds.size === 0) return;

    const own = new Set(forks.flatMap(entitiesOf).filter(entity => this.#owners.get(entity) === owner));
    const others = owner.sample.splice(0).filter(entity => !own.has(entity));
    // An entity that differs already, as after a rollback or a hook, can't show a later change.
    const entities = [...own, ...unmanaged(others)].filter(entity => !this.#isChanged(entity));

    const name = listedName(owner.step!);
    const rounds = this.#rounds.get(name);
    if (rounds === undefined || rounds.first.length === 0) {
      this.#rounds.set(name, { first: entities, latest: [] });
    } else if (entities.length > 0) {
      this.#middle.push(...rounds.latest.slice(0, sampleSize - this.#middle.length));
      rounds.latest = entities;
    }
  }

  #stepOf(entity: object): string | undefined {
    return this.#owners.get(entity)?.step;
  }

  #isChanged(entity: object): boolean {
    return isChanged(managerOf(entity) ?? this.#em, entity);
  }
}

function foreignKeyTargets(entity: object): object[] {
  return helper(entity)
    .__meta.relations.filter(({ owner, kind }) => owner && kind !== ReferenceKind.MANY_TO_MANY)
    .flatMap(relation => targetsOf(entity, relation));
}

/** Leaves out what another fork still manages: work that outlives the step, such as an event listener, may flush it. */
function unmanaged(entities: readonly object[]): object[] {
  const managers = new Set(entities.flatMap(entity => managerOf(entity) ?? []));
  const managed = new Set([...managers].flatMap(entitiesOf));

  return entities.filter(entity => !managed.has(entity));
}

function managerOf(entity: object): EntityManager | undefined {
  return helper(entity).__em as EntityManager | undefined;
}
