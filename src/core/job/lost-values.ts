import { types } from 'node:util';

/** A value that JSON would change or empty, or that must not be stored. */
export interface Loss {
  /** Completes "the field is …". */
  readonly what: string;
  /** Completes "the value must …". */
  readonly rule: string;
  readonly advice?: string;
  /**
   * `opaque`: JSON keeps only the object's own enumerable properties. `object`: nothing of it is stored. `primitive`: a
   * stand-in would give wrong answers to `===` and `if`.
   */
  readonly kind: 'opaque' | 'object' | 'primitive';
}

const representable = 'contain only values that JSON can represent';
const anError = 'an error';

/**
 * @param value what `JSON.stringify` is about to write
 * @param original the same before its `toJSON`, or undefined if a getter has returned it
 */
export function lossOf(value: unknown, original: unknown): Loss | null {
  const standIn = standIns.get(value as object);
  if (standIn !== undefined) {
    return { what: standIn, rule: 'not contain what a step or `job.once()` could not store', kind: 'object' };
  }
  if (isEntity(original) || isEntity(value)) {
    return { what: 'an entity', rule: 'contain ids instead of entities', kind: 'object' };
  }
  // An invalid Date serializes as null, which a coercing schema turns into 1970.
  if (value === null && types.isDate(original)) {
    return { what: 'an invalid Date', rule: 'contain only valid Dates', kind: 'primitive' };
  }

  return typeof value === 'object' && value !== null ? lossOfObject(value) : lossOfPrimitive(value);
}

/** @param entity the class of the entity that has no primary key yet */
export function lossOfId(entity: string): Loss {
  return {
    what: `undefined while a new ${entity} had no primary key`,
    rule: "have no id that isn't generated yet",
    advice: '. Call `await em.flush()` before you read the id. If the field is optional, omit it or pass null',
    kind: 'primitive',
  };
}

function lossOfPrimitive(value: unknown): Loss | null {
  if (typeof value === 'number' && !Number.isFinite(value)) {
    return { what: String(value), rule: 'contain only finite numbers', kind: 'primitive' };
  }
  if (typeof value === 'bigint' && Number.isSafeInteger(Number(value))) {
    const advice = ' that would be read as a number. Convert it with `String()`';
    return { what: 'a bigint', rule: representable, advice, kind: 'primitive' };
  }
  if (typeof value === 'function' || typeof value === 'symbol') {
    return { what: `a ${typeof value}`, rule: representable, kind: 'object' };
  }

  return value === undefined ? { what: 'undefined', rule: representable, kind: 'primitive' } : null;
}

function lossOfObject(value: object): Loss | null {
  if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) return null;
  if (types.isNumberObject(value)) return lossOfPrimitive(Number(value));
  if (types.isStringObject(value) || types.isBooleanObject(value)) return null;
  if ('getUnitOfWork' in value) {
    const advice =
      '. `em.persist()` and `em.remove()` return one, so put braces around such a call: ' +
      '`async em => { em.persist(entity); }`';
    return { what: 'an EntityManager', rule: representable, advice, kind: 'object' };
  }
  if (!hidesState(value)) return null;

  const name = (value.constructor as { name?: string } | undefined)?.name || 'Object';
  const what = Error.isError(value) ? `${anError} (${name})` : `an instance of ${name}`;
  const advice = '. Convert it to plain objects, arrays and strings';
  return { what, rule: representable, advice, kind: 'opaque' };
}

type MaybeEntity = {
  __meta?: { className?: string; embeddable?: boolean };
  getItems?: unknown;
  owner?: MaybeEntity;
} | null;

/** Recognizes entities, references and collections of MikroORM 6 and 7, which `core` may not import. */
function isEntity(given: unknown): boolean {
  if (typeof given !== 'object' || given === null || Object.getPrototypeOf(given) === Object.prototype) return false;

  const value = given as NonNullable<MaybeEntity>;
  const meta = (typeof value.getItems === 'function' ? value.owner : value)?.__meta;
  return meta?.className !== undefined && !meta.embeddable;
}

/**
 * Whether an instance has state that isn't in its own enumerable properties. An instance with public fields, or of an
 * empty class, is data. Calls no getter.
 */
export function hidesState(value: object): boolean {
  const members = membersOf(Object.getPrototypeOf(value) as object | null);
  if (members !== 'public') return members === 'private';
  if (Error.isError(value) || types.isArrayBufferView(value) || Symbol.asyncIterator in value) return true;
  if (types.isMap(value) || types.isSet(value) || types.isPromise(value)) return true;

  return Object.keys(value).every(key => typeof Object.getOwnPropertyDescriptor(value, key)?.value === 'function');
}

/** What a prototype chain adds to `Object.prototype`. `private`: a getter that reads a private field. */
type Members = 'none' | 'public' | 'private';

const knownMembers = new WeakMap<object, Members>();

function membersOf(prototype: object | null): Members {
  // The root may be the `Object.prototype` of another realm.
  const parent = prototype && (Object.getPrototypeOf(prototype) as object | null);
  if (prototype === null || parent === null) return 'none';

  return knownMembers.getOrInsertComputed(prototype, () => {
    const own = Reflect.ownKeys(prototype).filter(key => key !== 'constructor');
    const getters = own.map(key => String(Reflect.getOwnPropertyDescriptor(prototype, key)?.get));
    const inherited = membersOf(parent);
    if (inherited === 'private' || getters.some(source => source.includes('this.#'))) return 'private';

    return own.length > 0 ? 'public' : inherited;
  });
}

/** The properties that mark a lost object or primitive in stored JSON. Their value is the loss's `what`. */
const [lostObject, lostPrimitive] = ['~lost', '~lostValue'];

/** Keeps the properties that JSON can store, such as an error's `code`, which is also all that version 1.6 reads. */
export function markerOf({ what, kind }: Pick<Loss, 'what' | 'kind'>, value?: unknown): object {
  const isKept = kind === 'opaque' && !types.isArrayBufferView(value) && !(Symbol.asyncIterator in (value as object));
  return { ...(isKept && (value as object)), [kind === 'primitive' ? lostPrimitive : lostObject]: what };
}

export function hasMarker(text: string): boolean {
  return text.includes(`"${lostObject}`);
}

/** The error for a read of the lost part at `path`. */
type Refusal = (what: string, path: ReadonlyArray<string | number>) => Error;

/**
 * Replaces the markers in a parsed value, so that reading a lost part throws.
 *
 * @throws if the whole value is a lost primitive
 */
export function withStandIns(value: unknown, refusal: Refusal, path: ReadonlyArray<string | number> = []): unknown {
  if (typeof value !== 'object' || value === null) return value;

  const holder = value as Record<string, unknown>;
  if (isLostPrimitive(holder)) throw refusal(holder[lostPrimitive]!, path);

  for (const [key, member] of Object.entries(holder)) {
    const inner = [...path, Array.isArray(holder) ? Number(key) : key];
    const read = () => withStandIns(member, refusal, inner);
    Object.defineProperty(holder, key, isLostPrimitive(member) ? { get: read } : { value: read() });
  }

  const what = holder[lostObject];
  return typeof what === 'string' ? standInFor(holder, what, () => refusal(what, path)) : holder;
}

function isLostPrimitive(value: unknown): value is Record<string, string> {
  return typeof (value as Record<string, unknown> | null)?.[lostPrimitive] === 'string';
}

const standIns = new WeakMap<object, string>();

export function isStandIn(value: object): boolean {
  return standIns.has(value);
}

/** `await`, `JSON.stringify`, RxJS and NestJS look for these in any value that is passed on. */
const probedKeys: readonly PropertyKey[] = ['then', 'toJSON', 'constructor', 'subscribe', 'lift', Symbol.toStringTag];

function standInFor(stored: object, what: string, refusal: () => Error): object {
  const refuse = () => {
    throw refusal();
  };
  const isKnown = (key: PropertyKey) => Object.hasOwn(stored, key) || probedKeys.includes(key);
  const standIn = new Proxy(stored, {
    get: (_, key): unknown => (isKnown(key) ? Reflect.get(stored, key) : refuse()),
    ownKeys: refuse,
    // A false `instanceof Error` would turn a failure into a success.
    ...(what.startsWith(anError) && { getPrototypeOf: refuse }),
  });
  standIns.set(standIn, what);

  return standIn;
}
