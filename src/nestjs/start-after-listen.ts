import { NestApplication, NestApplicationContext, type ModulesContainer } from '@nestjs/core';
import { settlesWithin } from '../core/loops/waiting.ts';

/** The executors, relays and consumers of one application. */
export interface Services {
  /** The object itself. Instrumentation such as `@nestjs/observe` puts a proxy in its place among the providers. */
  readonly self: Services;
  /** Is called when an initialization begins. */
  reopen(): void;
  /** A second call settles together with the first. */
  start(): Promise<void>;
  /** Stops them gracefully, for long enough that a failed process can exit. Never rejects. */
  suspend(): Promise<void>;
}

interface Server {
  readonly listening?: boolean;
  close(): unknown;
}

/** An HTTP application, a microservice or a context. The properties are private in Nest. */
interface Application {
  readonly container: { getModules(): ModulesContainer };
  readonly isInitialized: boolean;
  /** A microservice's transport. */
  readonly serverInstance?: Server;
  getHttpServer?(): Server;
}

/** How long the start waits for the port. Something in between, such as a Fastify plugin, may be waiting for a job. */
const maxWaitMs = 5000;

const bootstrapped = new WeakSet<Services>();
/** Has an entry while a `listen()` initializes: a function that tells it that the bootstrap hook has run. */
const pendingListens = new WeakMap<Services, () => void>();
const wrapped = new WeakSet<object>();

/**
 * Starts the services from a bootstrap hook, or leaves that to the `listen()` call that runs the hook. Nest binds the
 * port, or connects to the broker, only after the hooks. It calls no shutdown hook if that fails, so the exit would
 * interrupt the claimed jobs.
 */
export async function startAfterListen(services: Services): Promise<void> {
  bootstrapped.add(services);
  const onBootstrap = pendingListens.get(services);

  return onBootstrap === undefined ? services.start() : onBootstrap();
}

/**
 * Wraps `init()` and `listen()` of all applications, because a provider can't reach its own. A hook can't tell whether a
 * port will follow, or whether its `init()` began before a `close()`.
 *
 * @param token the provider of an application's `Services`
 */
export function wrapApplications(token: new (...args: never[]) => Services): void {
  if (wrapped.has(NestApplicationContext.prototype)) return;

  const servicesOf = ({ container }: Application) => {
    const providers = [...container.getModules().values()].map(({ providers }) => providers.get(token));
    return (providers.find(Boolean)?.instance as Services | undefined)?.self;
  };
  const wrapClass = (prototype: object) => {
    if (wrapped.has(prototype)) return;

    wrapped.add(prototype);
    wrap(prototype, 'init', (app, init) => {
      if (!app.isInitialized) servicesOf(app)?.reopen();
      return init();
    });
    wrap(prototype, 'listen', (app, listen) => listenAndStart(app, servicesOf(app), listen));
  };

  wrapClass(NestApplicationContext.prototype);
  wrapClass(NestApplication.prototype);
  // The constructor of `NestMicroservice` calls this. Importing that class would fail where its package is absent.
  wrap(NestApplicationContext.prototype, 'selectContextModule', (app, select) => {
    wrapClass(Object.getPrototypeOf(app) as object);
    return select();
  });
}

function wrap(prototype: object, name: string, around: (app: Application, call: () => unknown) => unknown): void {
  if (!Object.hasOwn(prototype, name)) return;

  const original = Reflect.get(prototype, name) as (...args: unknown[]) => unknown;
  Reflect.set(prototype, name, function (this: Application, ...args: unknown[]) {
    return around(this, () => original.apply(this, args));
  });
}

async function listenAndStart(app: Application, services: Services | undefined, listen: () => unknown) {
  const server = app.getHttpServer?.() ?? app.serverInstance;
  // The failure of a repeated call must not stop an application that is up.
  if (services === undefined || server?.listening) return listen();

  const hook = Promise.withResolvers<void>();
  if (!app.isInitialized) {
    services.reopen();
    pendingListens.set(services, hook.resolve);
  }
  const listening = Promise.resolve(listen());

  try {
    await Promise.race([hook.promise, listening]);
    if (await settlesWithin(listening, maxWaitMs)) await listening;
    // The microservices of a hybrid application may listen before its hooks run.
    if (bootstrapped.has(services)) await services.start();

    return await listening;
  } catch (error) {
    // An application with an invalid option must not serve requests.
    listening.then(() => server?.close()).catch(() => {});
    // After a separate `init()`, jobs are running already.
    if (bootstrapped.has(services)) await services.suspend();
    throw error;
  } finally {
    if (pendingListens.get(services) === hook.resolve) pendingListens.delete(services);
  }
}
