import type { EntityManager } from '@mikro-orm/core';
import { randomUUID } from 'node:crypto';
import type { HintListener } from '../../core/contracts/store-hint.ts';
import { NotificationChannel } from '../../core/stores/notification-channel.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { runDetached } from '../../core/loops/run-detached.ts';
import { Notifications } from './notifications.ts';
import { connectListener } from './connect-listener.ts';
import { nativeClientOf } from '../patches/native-client.ts';
import { isConnected } from '../connection/run.ts';
import { runnerOf, type Row, type Run } from '../sql/statement.ts';
import type { OwnSession } from '../connection/sessions.ts';

/** State shared by all `Jobs` instances on one ORM, so that a commit through one wakes the executors of the others. */
interface LocalHints {
  readonly listeners: Set<HintListener>;
  /** The sender id in NOTIFY payloads. A NOTIFY with this id is ignored: `listeners` have already had it directly. */
  readonly sender: string;
}

const localHints = new WeakMap<object, LocalHints>();

interface Pool {
  /** Whether `end()` has been called. */
  readonly ending: boolean;
  query(sql: string): Promise<{ readonly rows: Row[] }>;
}

/**
 * Creates the channel for an ORM's hints: best-effort notifications that wake executors and outbox relays. They reach
 * all `Jobs` instances on the ORM and, with LISTEN/NOTIFY, other processes.
 *
 * @param notifications false if LISTEN/NOTIFY is unsupported or disabled
 */
export function createHintChannel(
  em: EntityManager,
  session: OwnSession,
  notifications: { readonly connectionString: string | null } | false,
  logger: Logger,
): NotificationChannel {
  const { listeners, sender } = localHintsOf(em);
  const hints = new NotificationChannel(logger, listeners);

  if (notifications !== false) {
    hints.connect(
      new Notifications({
        run: () => (isConnected(em) ? onPool(em, session.read) : null),
        connect: stopped => connectListener(em, notifications.connectionString, stopped),
        sender,
        onHint: hint => hints.deliver(hint),
        // Inside the committing code's context, finding the ORM's own tables would fork an EntityManager.
        table: async run => (await runDetached(() => session.locatedTables(run))).job.sql,
        logger,
      }),
    );
  }

  return hints;
}

function localHintsOf(em: EntityManager): LocalHints {
  const driver = em.getDriver();
  const hints = localHints.get(driver) ?? { listeners: new Set(), sender: randomUUID() };
  localHints.set(driver, hints);

  return hints;
}

/**
 * Sends fire-and-forget statements directly on the application's `pg` pool. Kysely (seen with 0.29.6) never releases a
 * connection that was still connecting when `orm.close()` was called, so the close would hang. A statement that fails
 * because the pool is closing is dropped silently.
 *
 * @param otherwise the fallback if the driver exposes no pool (MikroORM 6, an application-supplied Kysely)
 */
function onPool(em: EntityManager, otherwise: Run): Run {
  const platform = em.getPlatform() as unknown as { formatQuery(sql: string, params: readonly unknown[]): string };

  return runnerOf(async statement => {
    const pool = (await nativeClientOf(em)) as Pool | undefined;

    if (pool === undefined) {
      return otherwise(statement);
    }

    try {
      return (await pool.query(platform.formatQuery(statement.sql, statement.params))).rows;
    } catch (error) {
      if (pool.ending) {
        return [];
      }
      throw error;
    }
  });
}
