import { ContextIdFactory, type ContextId } from '@nestjs/core';

/**
 * The DI context of a job or message, from the application's `ContextIdStrategy` if it has one.
 *
 * A strategy that was written for HTTP requests only either throws, or finds none of the properties that it reads. In
 * the second case it would put the jobs of all tenants into one durable DI subtree, where they would share provider
 * instances. In both cases the job gets a context of its own.
 */
export function contextIdFor(request: object): ContextId {
  const wasFound: boolean[] = [];
  const observed = new Proxy(request, {
    get: (target, key) => {
      if (typeof key === 'string') {
        wasFound.push(key in target);
      }
      return Reflect.get(target, key) as unknown;
    },
  });

  try {
    const contextId = ContextIdFactory.getByRequest(observed, []);
    return wasFound.length === 0 || wasFound.includes(true) ? contextId : ContextIdFactory.create();
  } catch {
    return ContextIdFactory.create();
  }
}

/**
 * What `@Inject(REQUEST)` provides. As for HTTP, a durable provider (`durable: true`) gets the `payload` of the
 * `ContextIdStrategy`, and other providers get the job or message with that payload merged in.
 */
export function requestValueFor(request: object, { payload }: ContextId, isDurable: boolean): unknown {
  if (payload === undefined) {
    return request;
  }
  if (isDurable) {
    return payload;
  }

  // Copy the property descriptors: a job is frozen, and spreading it would evaluate its lazy `em` getter.
  const properties = {
    ...Object.getOwnPropertyDescriptors(request),
    ...Object.getOwnPropertyDescriptors(payload ?? {}),
  };
  return Object.defineProperties({}, properties);
}
