import type { EntityManager } from '@mikro-orm/core';
import { msBetween, uptime, type Micros } from '../../core/basics/clock.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { withTimeout } from '../../core/loops/waiting.ts';
import type { KnexClient } from '../drivers/knex.ts';
import { driverOptionsOf, ormConnectionOf } from '../drivers/mikro-orm.ts';
import { baseClassOf, type ThreadClient, type ThreadPool } from '../drivers/mysql2.ts';

/**
 * The `password` option, if it is a function. MikroORM 7's MySQL driver (seen up to 7.2.16) calls it only for the pool,
 * whose settings then hold a password that may have expired. The result is undefined if the function fails.
 */
export function passwordFunctionOf(em: EntityManager): (() => Promise<unknown>) | undefined {
  const overrides = driverOptionsOf(em) as { password?: unknown };
  const password = overrides.password ?? ormConnectionOf(em).getConnectionOptions().password;

  return typeof password === 'function' ? () => ask(password as () => unknown) : undefined;
}

/** A view of knex's client that logs in with the current password. knex 3 refreshes its settings only for the pool. */
export async function withCurrentPassword<Client>(client: KnexClient<Client>): Promise<KnexClient<Client>> {
  const { connection } = client.config;
  const current = typeof connection === 'function' ? await ask(connection as () => unknown) : undefined;
  if (current === undefined) {
    return client;
  }

  // `mysql2` warns of options that it doesn't know.
  const { expirationChecker: _, ...connectionSettings } = current as { expirationChecker?: unknown };
  return Object.assign(Object.create(client) as KnexClient<Client>, { connectionSettings });
}

/** Resolves with a function that begins a login to MySQL or MariaDB outside the pool. The caller limits its time. */
export async function mysql2LoginOf(
  pool: ThreadPool,
  password: (() => Promise<unknown>) | undefined,
): Promise<() => ThreadClient> {
  const Client = baseClassOf(pool._allConnections.toArray()[0]!);
  const current = await password?.();
  const own = { connectTimeout: 0, ...(current !== undefined && { password: current }) };

  return () => new Client({ config: Object.assign(Object.create(pool.config.connectionConfig) as object, own) });
}

/** Like `mysql2LoginOf`. Doesn't use `acquireRawConnection()`, whose login can't be cancelled. */
export async function knexLoginOf(knex: KnexClient): Promise<() => ThreadClient> {
  const settings = (await withCurrentPassword(knex)).connectionSettings;
  return () => knex.driver!.createConnection!({ ...settings, password: settings.password, connectTimeout: 0 });
}

/**
 * Returns undefined if the token service fails or hangs, because the pool's password may still be valid. The timeout is
 * below the 10 s that MySQL allows for a handshake.
 */
function ask(password: () => unknown): Promise<unknown> {
  return withTimeout(5000, 'The `password` function timed out.', async () => password()).catch(() => undefined);
}

const messages = {
  cancel:
    "a statement could not be cancelled, and may keep its connection and locks until it ends; limit that with the server's " +
    'statement or lock timeout',
  read:
    'a connection outside the pool has failed, so transactions at REPEATABLE READ use locking reads instead, which can ' +
    "cause deadlocks; check the `password` option and the server's connection limit",
} as const;

type Purpose = keyof typeof messages;

const logIntervalMs = 60_000;
/** Keyed by driver, because all `Jobs` instances on an ORM share its patches. */
const logs = new WeakMap<object, { readonly logger: Logger; readonly loggedAt: Map<Purpose, Micros> }>();

/** Chooses the logger of `logSideFailure`. That of the ORM's latest `Jobs` applies. */
export function logSideFailuresTo(em: EntityManager, logger: Logger): void {
  logs.set(em.getDriver(), { logger, loggedAt: new Map() });
}

/** Logs that a connection outside the pool has failed, at most once a minute for each purpose. */
export function logSideFailure(em: EntityManager, purpose: Purpose, error: unknown): void {
  const log = logs.get(em.getDriver());
  const loggedAt = log?.loggedAt.get(purpose);
  if (log === undefined || (loggedAt !== undefined && msBetween(loggedAt, uptime.now()) < logIntervalMs)) {
    return;
  }

  log.loggedAt.set(purpose, uptime.now());
  log.logger.warn({ event: 'side_connection_failed', purpose, error }, messages[purpose]);
}
