import * as core from '@mikro-orm/core';
import type { EntityManager } from '@mikro-orm/core';

/** Makes the same selection on another EntityManager. */
export type Repeat = (em: EntityManager) => void;

/**
 * @param setting as a message names it, such as `filter "tenant"`
 * @param repeat absent for a cleared session context, because MikroORM can't clear a part of one
 */
type Listener = (setting: string, value: unknown, repeat?: Repeat) => void;
type Settings = Array<Parameters<Listener>>;
type Selecting = EntityManager & { getSessionContext?(): SessionContext | undefined };

interface SessionContext {
  readonly role?: string;
  readonly variables?: object;
}

/** What a call of each method is about to set. */
const settingsOf: Readonly<Record<string, (em: Selecting, args: unknown[]) => Settings>> = {
  setFilterParams: (_, args) => [settingOf(`parameters of the filter "${String(args[0])}"`, 'setFilterParams', args)],
  // MikroORM 6 takes the name as the first argument, and 7 as an option.
  addFilter: (_, args) => [
    settingOf(`filter "${(args[0] as { name?: string } | null)?.name ?? String(args[0])}"`, 'addFilter', args),
  ],
  setSessionContext: (_, [context]) => sessionSettings(context as SessionContext),
  clearSessionContext: em => sessionSettings(em.getSessionContext?.()).map(([setting]) => [setting, undefined]),
};

const listeners = new WeakMap<EntityManager, Listener>();
const patched = new WeakSet<EntityManager>();

/**
 * Reports each schema, filter and session context that is set on `em`. Only the given instances are wrapped, and all
 * calls pass through unchanged. A member that is missing or can't be redefined stays unobserved.
 *
 * Upstream: MikroORM 6.6 to 7.2 emit no event for these, and a later comparison misses a value that was overwritten.
 *
 * @param delegates the EntityManagers that may resolve to `em`. They write its fields without calling its methods
 */
export function observeSelections(em: EntityManager, delegates: readonly EntityManager[], listener: Listener): void {
  listeners.set(em, listener);

  for (const each of [em, ...delegates]) {
    if (patched.has(each)) continue;

    patched.add(each);
    observeSchema(each);
    Object.keys(settingsOf).forEach(method => observeMethod(each, method));
  }
}

function observeSchema(em: EntityManager): void {
  const prototype = Object.getPrototypeOf(em) as object;
  if (!('schema' in prototype) || Object.hasOwn(em, 'schema')) return;

  Reflect.defineProperty(em, 'schema', {
    configurable: true,
    get(this: EntityManager): unknown {
      return Reflect.get(prototype, 'schema', this);
    },
    set(this: EntityManager, schema: unknown) {
      Reflect.set(prototype, 'schema', schema, this);
      listeners.get(this.getContext(false))?.('schema', schema ?? undefined, fork =>
        Reflect.set(fork, 'schema', schema),
      );
    },
  });
}

function observeMethod(em: EntityManager, method: string): void {
  const found: unknown = Reflect.get(em, method);
  if (typeof found !== 'function') return;

  // An inherited method is looked up in each call, so that a later patch of the prototype applies too.
  const holder = Object.hasOwn(em, method) ? { [method]: found } : (Object.getPrototypeOf(em) as object);
  function observed(this: EntityManager, ...args: unknown[]): unknown {
    const listener = listeners.get(this.getContext(false));
    const settings = listener === undefined ? [] : settingsOf[method]!(this, args);
    const result: unknown = Reflect.apply(Reflect.get(holder, method) as () => unknown, this, args);
    settings.forEach(setting => listener!(...setting));

    return result;
  }
  Reflect.defineProperty(em, method, { value: observed, configurable: true, writable: true });
}

/** MikroORM merges session contexts, so the role and each variable are settings of their own. */
function sessionSettings(context: SessionContext | undefined): Settings {
  const { role, variables } = context ?? {};
  const settings = Object.entries(variables ?? {}).map(([name, value]: [string, unknown]) =>
    settingOf(`session variable "${name}"`, 'setSessionContext', [{ variables: { [name]: value } }]),
  );
  return role == null ? settings : [...settings, settingOf('session role', 'setSessionContext', [{ role }])];
}

function settingOf(setting: string, method: string, args: readonly unknown[]): Parameters<Listener> {
  const copies = args.map(copyOf);
  return [setting, copies, em => void Reflect.apply(Reflect.get(em, method) as () => void, em, copies.map(copyOf))];
}

/** The application may reuse one object for all tenants. */
function copyOf(value: unknown): unknown {
  return core.Utils.isPlainObject(value) ? { ...value } : value;
}

/**
 * The filters that `addFilter()` has given to this very EntityManager, as records by name. Empty if they can't be read.
 * No filter's condition runs.
 *
 * Upstream: MikroORM 6 keeps them in a plain field. In 7 the field is private, but `applyFilters()` passes it to
 * a helper synchronously, which is replaced for that one call.
 */
export function filtersOf(em: EntityManager): object[] {
  const { filters } = em as unknown as { filters?: object };
  if (filters !== undefined) return [filters];

  const helper = (core as { QueryHelper?: { getActiveFilters?: unknown } }).QueryHelper;
  const original = helper?.getActiveFilters;
  const [meta] = em.getMetadata();
  if (helper === undefined || original === undefined || meta === undefined) return [];

  const sources: unknown[] = [];
  try {
    helper.getActiveFilters = (...args: unknown[]) => (sources.push(args.at(-1)), []);
    em.applyFilters(meta.class as never, {}, false, 'read').catch(() => {});
  } catch {
    return [];
  } finally {
    Reflect.set(helper, 'getActiveFilters', original);
  }

  const declared: unknown[] = [em.config.get('filters'), meta.filters];
  return sources.filter((each): each is object => Object(each) === each && !declared.includes(each));
}
