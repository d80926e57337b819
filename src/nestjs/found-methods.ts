import { ModuleRef, type ModulesContainer } from '@nestjs/core';
import { contextIdFor, requestValueFor } from './context-id.ts';
import { notedMethods, type Note } from './noted-methods.ts';

type NestModule = ModulesContainer extends Map<string, infer M> ? M : never;
type Wrapper = ReturnType<NestModule['controllers']['get']> & object;

/** A decorated method of one of the application's providers or controllers. */
export interface FoundMethod<N extends Note = Note> {
  /** The name for messages, such as `Billing.charge`. */
  readonly name: string;
  readonly note: N;
  /** Calls the method. A request-scoped or transient provider is instantiated for `request` first. */
  readonly call: (request: object, ...given: readonly unknown[]) => unknown;
}

/** Finds the decorated methods in all modules. An instance with aliases or several tokens is scanned only once. */
export function findMethods(modules: ModulesContainer): FoundMethod[] {
  const seen = new Set<unknown>();

  return [...modules.values()].flatMap(module =>
    [...module.providers.values(), ...module.controllers.values()]
      .filter(wrapper => !wrapper.isAlias && !(isObject(wrapper.instance) && seen.has(wrapper.instance)))
      .flatMap(wrapper => {
        seen.add(wrapper.instance);
        return methodsOf(module, wrapper as Wrapper);
      }),
  );
}

function methodsOf(module: NestModule, wrapper: Wrapper): FoundMethod[] {
  return notedMethods(prototypeOf(wrapper)).map(({ name, note }) => ({
    name: `${String(wrapper.name)}.${String(name)} (${module.metatype.name})`,
    note,
    call: isShared(wrapper)
      ? (_request, ...given) => callOn(wrapper.instance, name, given)
      : async (request, ...given) => callOn(await instanceFor(request, module, wrapper), name, given),
  }));
}

function prototypeOf(wrapper: Wrapper): object | null {
  // For a request-scoped class, Nest keeps a placeholder instance whose constructor hasn't run.
  if (isObject(wrapper.instance)) {
    return Object.getPrototypeOf(wrapper.instance) as object | null;
  }

  // A request-scoped or transient factory has no instance yet, so only a class as its token tells what it returns.
  const { token } = wrapper;
  return typeof token === 'function' && !isShared(wrapper) ? ((token.prototype as object | undefined) ?? null) : null;
}

function isShared(wrapper: Wrapper): boolean {
  return wrapper.isDependencyTreeStatic() && !wrapper.isTransient;
}

function instanceFor(request: object, module: NestModule, wrapper: Wrapper): Promise<unknown> {
  const reference = module.providers.get(ModuleRef)!.instance as ModuleRef;
  const context = contextIdFor(request);
  reference.registerRequestByContextId(requestValueFor(request, context, wrapper.isDependencyTreeDurable()), context);

  return reference.resolve(wrapper.token as string, context, { strict: true });
}

function callOn(instance: unknown, name: string | symbol, given: readonly unknown[]): unknown {
  return (instance as Record<string | symbol, (...given: readonly unknown[]) => unknown>)[name]!(...given);
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}
