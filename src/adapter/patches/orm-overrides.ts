import type { Configuration, EntityManager } from '@mikro-orm/core';
import { AsyncVariable } from '../../core/loops/async-context.ts';

type Resolve = (name: string) => EntityManager | undefined;

/** Chooses the current EntityManager, given the result of the application's `context` option. */
type Choose = (configured: EntityManager | undefined) => EntityManager | undefined;

/**
 * Overrides two options of one ORM within an async context: `context`, which finds the current EntityManager, and
 * `preferReadReplicas`, which becomes false. MikroORM has neither option on a fork (6.6 to 7.2.16). Outside of `run()`
 * both keep the application's values.
 */
export class OrmOverrides {
  /** The application's `context` option. */
  readonly configuredContext: Resolve;
  readonly #choose = new AsyncVariable<Choose>();

  constructor(config: Configuration, hasReplicas: boolean) {
    this.configuredContext = config.get('context');
    config.set('context', (name: string) => {
      const choose = this.#choose.get();
      const configured = this.configuredContext(name) ?? undefined;

      return choose === undefined ? configured : choose(configured);
    });

    if (hasReplicas) {
      this.#preferPrimary(config);
    }
  }

  run<T>(choose: Choose, work: () => T): T {
    return this.#choose.run(choose, work);
  }

  /**
   * Makes `preferReadReplicas` false inside `run()`. A getter suffices, because the driver and the query builder read
   * the option for every query that names no `connectionType`.
   */
  #preferPrimary(config: Configuration): void {
    let configured = config.get('preferReadReplicas');

    Object.defineProperty(config.getAll(), 'preferReadReplicas', {
      get: () => configured && this.#choose.get() === undefined,
      set: (value: boolean) => void (configured = value),
    });
  }
}
