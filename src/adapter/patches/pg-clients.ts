import { isReadOnly } from '../sql/database-errors.ts';

/** The part of a checked-out `pg` client that the library uses. */
export interface CheckedOutClient {
  /** Emits every error that the server sends. Missing in `pg-native`. */
  readonly connection?: { on(event: 'errorMessage', listener: (error: DriverError) => void): void };
  release?: (this: void, destroy: boolean) => void;
  /** If set, knex (MikroORM 6) discards the connection and logs this value as the reason. */
  __knex__disposed?: unknown;
}

/** A `pg` error. MikroORM copies its properties to the exception that wraps it, so a flag set here reaches callers. */
interface DriverError {
  mayBeOldServer?: boolean;
}

const checkoutCounts = new WeakMap<CheckedOutClient, number>();

/**
 * Discards a connection on release if the server rejected a write on it as read-only, so that the pool reconnects.
 * After a failover, the old primary may keep its connections open as read-only, and a busy pool never closes them.
 * This holds for `pg` 8 with MikroORM 6 and 7.
 */
export function closeWhenReadOnly(client: CheckedOutClient): void {
  const checkouts = checkoutCounts.get(client) ?? 0;
  checkoutCounts.set(client, checkouts + 1);
  if (checkouts > 0) {
    return;
  }

  client.connection?.on('errorMessage', error => {
    if (isReadOnly(error)) {
      discardOnRelease(client, 'the server is read-only');
      error.mayBeOldServer = checkoutCounts.get(client)! > 1;
    }
  });
}

/** Makes the pool close this connection instead of reusing it. */
function discardOnRelease(client: CheckedOutClient, reason: string): void {
  const { release } = client;
  client.release = () => release?.(true);
  client.__knex__disposed = reason;
}

/** Whether a write failed as read-only on a reused connection. A new connection may reach the new primary. */
export function mayBeOldServer(error: unknown): boolean {
  return (error as DriverError | null)?.mayBeOldServer === true;
}

type Callback = (error: Error | null, result?: unknown) => void;

/** The part of a `pg` client that sends queries. */
interface QueryingClient extends CheckedOutClient {
  readonly connectionParameters?: { readonly query_timeout?: unknown };
  query?: (...args: unknown[]) => unknown;
}

const watched = new WeakSet<object>();

/**
 * Discards a connection on which `pg`'s `query_timeout` has expired. `pg` only stops waiting: the statement still
 * occupies the connection, and a `rollback` that is queued behind it times out too and is never sent. The pool would
 * hand out that connection again, with its transaction open or its server unreachable. From 0.29.8 on, Kysely discards
 * it after a failed rollback, but not after a timeout outside a transaction. knex 3 does neither.
 *
 * @param onRollbackTimeout releases the connection, for the versions of Kysely that don't after a failed rollback
 */
export function closeAfterQueryTimeout(client: QueryingClient, onRollbackTimeout?: () => void): void {
  if (!client.connectionParameters?.query_timeout || watched.has(client)) {
    return;
  }
  watched.add(client);
  const ownQuery = Object.hasOwn(client, 'query') ? client.query : undefined;

  client.query = (...args) => {
    const onError = (error: Error | null) => {
      if (error?.message === 'Query read timeout') {
        discardOnRelease(client, 'a query has timed out');
        if (args[0] === 'rollback') onRollbackTimeout?.();
      }
    };
    // Looked up for each call, because instrumentation may patch the prototype later.
    const query = ownQuery ?? (Object.getPrototypeOf(client) as QueryingClient).query!;

    return watchErrors(args, onError, given => query.apply(client, given));
  };
}

/** A query reports its error to a callback argument (knex), its own `callback` (a `Query`), or a promise (Kysely). */
function watchErrors(args: unknown[], onError: Callback, send: (args: unknown[]) => unknown): unknown {
  const watching = (callback: Callback): Callback => {
    return (error, result) => {
      onError(error);
      callback(error, result);
    };
  };
  const [config, last] = [args[0] as { submit?: unknown; callback?: Callback } | null | undefined, args.at(-1)];

  if (typeof last === 'function') {
    return send([...args.slice(0, -1), watching(last as Callback)]);
  }
  if (config?.submit !== undefined && config.callback !== undefined) {
    config.callback = watching(config.callback);
  }

  const result = send(args);
  return isPromise(result)
    ? result.catch((error: Error) => {
        onError(error);
        throw error;
      })
    : result;
}

function isPromise(value: unknown): value is Promise<unknown> {
  return typeof (value as Partial<Promise<unknown>> | undefined)?.catch === 'function';
}
