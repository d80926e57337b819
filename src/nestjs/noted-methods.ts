import type { AnyDefinition } from '../core/job/definition.ts';
import { InvalidOptionError } from '../core/basics/errors.ts';

/** What a decorator has noted of a method. */
export type Note = JobNote | MessageNote;

export interface JobNote {
  readonly kind: 'job';
  readonly definition: AnyDefinition;
  readonly isTransactional: boolean;
  readonly contextName: string | undefined;
}

export interface MessageNote {
  readonly kind: 'message';
  readonly options: object;
  readonly contextName: string | undefined;
}

export interface NotedMethod {
  readonly name: string | symbol;
  readonly note: Note;
}

/** Registered, so that an ESM and a CommonJS copy of this package find each other's notes. */
const key = Symbol.for('mikro-orm-jobs.methods');

/**
 * Notes the method by its name, on its class: another decorator may replace the function, and what was kept on it would be
 * lost.
 *
 * @throws InvalidOptionError for a static method, which no provider has
 */
export function noteMethod(decorator: string, target: object, name: string | symbol, note: Note): void {
  if (typeof target === 'function') {
    throw new InvalidOptionError(decorator, 'decorate an instance method, not a static one', String(name));
  }
  if (!Object.hasOwn(target, key)) {
    Object.defineProperty(target, key, { value: [] });
  }

  ownMethodsOf(target).push({ name, note });
}

/** Those that a class has, or inherits and doesn't decorate anew. */
export function notedMethods(prototype: object | null): NotedMethod[] {
  if (prototype === null) {
    return [];
  }
  const own = ownMethodsOf(prototype);
  const inherited = notedMethods(Object.getPrototypeOf(prototype) as object | null);

  return [...own, ...inherited.filter(({ name }) => !own.some(method => method.name === name))];
}

function ownMethodsOf(prototype: object): NotedMethod[] {
  return Object.hasOwn(prototype, key) ? (prototype as { [key]: NotedMethod[] })[key] : [];
}
