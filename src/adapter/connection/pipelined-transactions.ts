import { EventType, type EntityManager } from '@mikro-orm/core';
import { AsyncVariable } from '../../core/loops/async-context.ts';
import type { KyselyClass, KyselyInstance, RawConnection } from '../drivers/kysely.ts';
import { ormConnectionOf, poolKeyOf, type BeginOptions } from '../drivers/mikro-orm.ts';
import type { PgClient, PgPool } from '../drivers/pg.ts';
import { cancelOn, clientBehind } from '../patches/cancellable-statements.ts';
import { mayDependOnCaller } from '../patches/checkout-wrappers.ts';
import { nativeClientOf } from '../patches/native-client.ts';
import { recordOf } from '../transactions/state/transaction-record.ts';
import { PipelinedConnection, type PipelinePool } from './pipelined-connection.ts';

/** By the ORM's Kysely instance. Null if that must begin the transactions itself, and undefined until that is known. */
const ofPool = new WeakMap<object, KyselyInstance | null | undefined>();

/**
 * Takes the place of MikroORM's `begin()` for the transaction of a job, step or unit of work on PostgreSQL. It is an
 * ordinary Kysely transaction, on a driver of the library that borrows its connection from the ORM's Kysely.
 */
export async function beginPipelined(
  em: EntityManager,
  options: BeginOptions,
  otherwise: () => Promise<object>,
): Promise<object> {
  const { ctx, sessionContext, eventBroadcaster, loggerContext, signal } = options;
  const key = poolKeyOf(em) as KyselyInstance | undefined;
  if (key !== undefined && ofPool.get(key) === undefined) ofPool.set(key, await kyselyOn(em, key));
  const kysely = key && ofPool.get(key);
  if (!kysely || ctx || sessionContext) return otherwise();

  await eventBroadcaster!.dispatchEvent(EventType.beforeTransactionStart);
  const start: Start = { signal };
  const transaction = await starting.run(start, () => kysely.startTransaction().execute());
  recordOf(transaction).pipeline = start.connection;
  const platform = em.getPlatform() as unknown as { getBeginTransactionSQL(options: BeginOptions): string[] };
  for (const query of platform.getBeginTransactionSQL(options)) ormConnectionOf(em).logQuery(query, loggerContext);
  await eventBroadcaster!.dispatchEvent(EventType.afterTransactionStart, transaction);

  return transaction;
}

interface Start {
  readonly signal: AbortSignal | undefined;
  connection?: PipelinedConnection;
}

const starting = new AsyncVariable<Start>();

async function kyselyOn(given: EntityManager, ofOrm: KyselyInstance): Promise<KyselyInstance | null | undefined> {
  const native = (await nativeClientOf(given)) as PgPool | undefined;
  const Query = native?.Client?.Query;
  if (native?._clients?.length === 0) return undefined;
  // The application's code may be waiting for BEGIN to select a tenant.
  if (Query === undefined || native!._clients?.some(needsOwnTrips) || (await mayDependOnCaller(given))) return null;

  // An empty fork, because the pool would keep a request's entities in memory.
  const em = given.fork({ disableContextResolution: true, freshEventManager: true });
  const pool: PipelinePool = {
    Query,
    copiesQueries: false,
    cancel: raw => cancelOn(em, native, raw),
    discard: raw => void clientBehind(raw, native!._clients ?? [])?.end(),
  };
  const executor = ofOrm.getExecutor();
  const command = (verb: string) => (connection: RawConnection, name: string) =>
    connection.executeQuery({ sql: `${verb} "${name.replaceAll('"', '""')}"`, parameters: [] });
  const driver = {
    init: async () => {},
    acquireConnection: () =>
      new Promise((resolve, reject) => {
        const start = starting.get()!;
        const hold = (raw: RawConnection) =>
          new Promise<void>(release => {
            resolve((start.connection = new PipelinedConnection(raw, release, pool, start.signal)));
          });
        executor.provideConnection(hold).catch(reject);
      }),
    beginTransaction: () => {},
    commitTransaction: (connection: PipelinedConnection) => connection.commit(),
    rollbackTransaction: (connection: PipelinedConnection) => connection.rollBack(),
    savepoint: command('savepoint'),
    rollbackToSavepoint: command('rollback to'),
    releaseSavepoint: command('release'),
    releaseConnection: (connection: PipelinedConnection) => connection.release(),
  };
  const dialect = {
    createDriver: () => driver,
    createAdapter: () => executor.adapter,
    createQueryCompiler: () => executor,
    createIntrospector: (kysely: object) => new ofOrm.introspection.constructor(kysely),
  };

  return new (ofOrm.constructor as KyselyClass)({ dialect });
}

/** A wrapper may rewrite each statement. A `query_timeout` would report a failure while the COMMIT waits for a lock. */
function needsOwnTrips(client: PgClient): boolean {
  return Object.hasOwn(client, 'query') || Boolean(client.connectionParameters?.query_timeout);
}
