import { discardOnRelease, type CheckedOutClient } from './close-when-read-only.ts';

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
 * hand out that connection again, with its transaction open or its server unreachable.
 *
 * @param onRollbackTimeout must release the connection, because MikroORM 7 doesn't after a failed rollback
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
