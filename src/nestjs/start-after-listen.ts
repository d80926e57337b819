import { NestApplication } from '@nestjs/core';
import { settlesWithin } from '../core/loops/waiting.ts';

/** The executors, relays and consumers of one application. */
export interface Services {
  /** A second call settles together with the first. */
  start(): Promise<void>;
  /** Stops them gracefully, for long enough that a failed process can exit. Never rejects. */
  suspend(): Promise<void>;
}

interface Server {
  readonly listening: boolean;
  close(): unknown;
}

/** How long the start waits for the port. Something in between, such as a Fastify plugin, may be waiting for a job. */
const maxWaitMs = 5000;

/** Both maps are keyed by the HTTP adapter, which an application and its providers can both reach. */
const servicesByAdapter = new WeakMap<object, Services>();
/** Has an entry while `listen()` is pending: a function that tells it that the bootstrap hook has run. */
const pendingListens = new WeakMap<object, () => void>();
let isListenWrapped = false;

/**
 * Starts the services from a bootstrap hook, or leaves that to the `listen()` call that runs the hook. Nest binds the
 * port only after the hooks, and calls no shutdown hook if that fails, so the exit would interrupt the claimed jobs.
 *
 * @param adapter absent in an application context and in a microservice
 */
export async function startAfterListen(adapter: object | undefined, services: Services): Promise<void> {
  if (!adapter) {
    return services.start();
  }

  servicesByAdapter.set(adapter, services);
  const onBootstrap = pendingListens.get(adapter);
  return onBootstrap === undefined ? services.start() : onBootstrap();
}

/**
 * Wraps `listen()` of all applications, because a provider can't reach its own. A hook can't tell in another way whether
 * a port will follow, and `init()` alone must resolve with everything started, or reject for an invalid option.
 */
export function wrapListen(): void {
  if (isListenWrapped) return;
  isListenWrapped = true;

  const listen = Reflect.get(NestApplication.prototype, 'listen') as (...args: unknown[]) => Promise<unknown>;
  NestApplication.prototype.listen = function (this: NestApplication, ...args: unknown[]) {
    const server = this.getHttpServer() as Server;
    const call = () => listen.apply(this, args);

    // The failure of a repeated call must not stop an application that is up.
    return server.listening ? call() : listenAndStart(this.getHttpAdapter(), server, call);
  };
}

async function listenAndStart(adapter: object, server: Server, listen: () => Promise<unknown>): Promise<unknown> {
  const bootstrapped = new Promise<void>(resolve => pendingListens.set(adapter, resolve));
  const listening = listen();

  try {
    await Promise.race([bootstrapped, listening]);
    if (await settlesWithin(listening, maxWaitMs)) await listening;
    await servicesByAdapter.get(adapter)?.start();

    return await listening;
  } catch (error) {
    // An application with an invalid option must not serve requests.
    listening.then(
      () => server.close(),
      () => {},
    );
    // After a separate `init()`, jobs are running already.
    await servicesByAdapter.get(adapter)?.suspend();
    throw error;
  } finally {
    pendingListens.delete(adapter);
  }
}
