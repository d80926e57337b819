import type { AnyDefinition } from '../core/job/definition.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';
import type { DeclaredSchedule } from '../core/recurring/recurring-options.ts';

/** The metadata that `@HandleJob` or `@ConsumeMessage` records for a method. */
export type MethodMetadata = JobMethodMetadata | ConsumerMethodMetadata;

export interface JobMethodMetadata {
  readonly kind: 'job';
  readonly definition: AnyDefinition;
  readonly isTransactional: boolean;
  readonly schedule: DeclaredSchedule | undefined;
  readonly contextName: string | undefined;
}

export interface ConsumerMethodMetadata {
  readonly kind: 'message';
  readonly options: object;
  readonly contextName: string | undefined;
}

export interface DecoratedMethod {
  readonly name: string | symbol;
  readonly metadata: MethodMetadata;
}

/** A global symbol, so that the ESM and CommonJS copies of this package see each other's metadata. */
const key = Symbol.for('mikro-orm-jobs.methods');

/**
 * Records a method's metadata on its class prototype, by method name. Metadata on the function itself would be lost if
 * another decorator replaced the function.
 *
 * @throws InvalidOptionError for a static method, which a provider instance doesn't have
 */
export function recordMethod(decorator: string, target: object, name: string | symbol, metadata: MethodMetadata): void {
  if (typeof target === 'function') {
    throw new InvalidOptionError(decorator, 'decorate an instance method, not a static one', String(name));
  }
  if (!Object.hasOwn(target, key)) {
    Object.defineProperty(target, key, { value: [] });
  }

  ownMethodsOf(target).push({ name, metadata });
}

/** The decorated methods of a class, including inherited ones that it doesn't decorate again. */
export function decoratedMethods(prototype: object | null): DecoratedMethod[] {
  if (prototype === null) {
    return [];
  }
  const own = ownMethodsOf(prototype);
  const inherited = decoratedMethods(Object.getPrototypeOf(prototype) as object | null);

  return [...own, ...inherited.filter(({ name }) => !own.some(method => method.name === name))];
}

function ownMethodsOf(prototype: object): DecoratedMethod[] {
  return Object.hasOwn(prototype, key) ? (prototype as { [key]: DecoratedMethod[] })[key] : [];
}
