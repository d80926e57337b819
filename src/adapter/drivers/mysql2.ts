// The parts of `mysql2` 3 that the library uses, and of `mariadb`, which MikroORM 6 uses for MariaDB.

/** A connection of `mysql2` or `mariadb`. The server knows it by its thread id. */
export interface ThreadClient {
  readonly threadId: number;
  /** The last argument is a `ThreadCallback`, except for a stream. */
  query: (query: string | { readonly sql: string }, ...rest: unknown[]) => unknown;
  on(event: 'error', listener: () => void): void;
  destroy(): void;
  /** Returns it to its `ThreadPool`. Missing in a `TarnPool`. */
  release?: () => void;
}

export type ThreadCallback = (error: Error | null, ...results: unknown[]) => void;

export function isThreadClient(client: object): client is ThreadClient {
  return 'threadId' in client;
}

/** The pool of `mysql2`, which MikroORM exposes from 7.2 on. */
export interface ThreadPool {
  /** `connectionConfig` is private. */
  readonly config: { readonly connectionLimit: number; readonly connectionConfig: object };
  /** Private. All connections, idle or in use. */
  readonly _allConnections: { toArray(): ThreadClient[] };
  getConnection: (callback: (error: Error | null, client?: ThreadClient) => void) => void;
  on(event: 'connection', listener: (client: ThreadClient) => void): void;
}

export function isThreadPool(pool: object | undefined): pool is ThreadPool {
  return pool !== undefined && 'getConnection' in pool && '_allConnections' in pool;
}

/** A connection of `mysql2` outside the pool. */
export interface Mysql2Client extends ThreadClient {
  readonly config: { password: unknown };
  /** Takes a `ThreadCallback`. */
  connect: (...args: unknown[]) => unknown;
  pause(): void;
  resume(): void;
}

interface Mysql2ClientClass {
  new (options: { readonly config: object }): Mysql2Client;
  readonly prototype: Mysql2Client;
}

/** The class that a connection of a `ThreadPool` extends. */
export function baseClassOf(pooled: ThreadClient): Mysql2ClientClass {
  return Object.getPrototypeOf(pooled.constructor) as Mysql2ClientClass;
}
