// The parts of knex 3.1 and 3.2, and of its pool tarn 3, that the library uses with MikroORM 6. `Client` is the type of
// the driver's connections, such as `PgClient`.
import type { ThreadClient } from './mysql2.ts';
import type { PgClientClass } from './pg.ts';

/** knex's wrapper of the driver and the pool. */
export interface KnexClient<Client = object> {
  /** Undefined after the ORM is closed. */
  readonly pool?: TarnPool<Client>;
  readonly driverName: string;
  /** The driver's module: `pg` has `Client`, `sqlite3` has `Database`, and the others have `createConnection`. */
  readonly driver?: {
    readonly Client?: PgClientClass;
    readonly Database?: { readonly prototype: object };
    readonly createConnection?: (settings: object) => ThreadClient;
  };
  /** The settings of the pool's latest login. */
  readonly connectionSettings: DriverSettings;
  /** `connection` is a function if the password is one. */
  readonly config: { readonly connection: DriverSettings | (() => Promise<DriverSettings>) };
  acquireConnection(): Promise<Client>;
  releaseConnection(client: Client): Promise<void>;
}

interface DriverSettings {
  readonly password?: unknown;
  readonly stream?: unknown;
}

/** A transaction or savepoint. */
export interface KnexTransaction<Client = object> {
  /** Its `acquireConnection()` returns the transaction's connection. */
  readonly client: Pick<KnexClient<Client>, 'acquireConnection'>;
  /** Set on a savepoint. */
  readonly parentTransaction?: KnexTransaction<Client>;
  isCompleted(): boolean;
  /** Settles when it has ended, and rejects if its COMMIT failed. */
  readonly executionPromise: Promise<unknown>;
  /** On a savepoint, these release it and roll back to it. */
  commit(value?: unknown): Promise<unknown>;
  rollback(error?: unknown): Promise<unknown>;
  raw(sql: string): PromiseLike<unknown>;
  on(event: 'query', listener: (query: { readonly sql?: string }) => void): unknown;
}

export function isKnexTransaction(transaction: object): transaction is KnexTransaction {
  return (transaction as Partial<KnexTransaction>).isCompleted !== undefined;
}

/** The fields are protected, and the methods public. */
export interface TarnPool<Client = object> {
  readonly max: number;
  /** Set when it begins to close. */
  readonly destroyed: boolean;
  /** The connections that are checked out. */
  readonly used?: ReadonlyArray<{ readonly resource: Client }>;
  readonly free?: ReadonlyArray<{ readonly resource: Client }>;
  readonly pendingCreates?: readonly TarnLogin[];
  acquire(): { readonly promise: Promise<Client> };
  /** Does nothing if the client isn't checked out. */
  release(client: Client): boolean;
  on(event: 'acquireSuccess' | 'createSuccess', listener: (eventId: number, client: Client) => void): void;
  on(event: 'release', listener: (client: Client) => void): void;
}

/** A connection that is being opened. If it is rejected, the pool closes the connection when it arrives. */
export interface TarnLogin {
  readonly deferred: object;
  reject(error: Error): void;
}

export function isTarnPool<Client = object>(pool: Partial<TarnPool<Client>>): pool is TarnPool<Client> {
  return typeof pool.on === 'function' && typeof pool.acquire === 'function';
}

/** Sets the private field that makes knex discard a connection at its next checkout, and log the reason. */
export function markDisposed(client: object, reason: string): void {
  (client as { __knex__disposed?: string }).__knex__disposed = reason;
}
