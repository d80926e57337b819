import type { EntityManager } from '@mikro-orm/core';
import { HintChannel } from '../../core/contracts/hint-channel.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { localHintsOf } from './local-hints.ts';
import { Notifications } from './notifications.ts';
import { connectListener } from './connect-listener.ts';
import { isConnected, onPool } from './on-pool.ts';
import type { OwnSession } from '../connection/own-session.ts';

/**
 * Creates the channel for an ORM's wake-up hints. They reach all `Jobs` instances on the ORM and, with LISTEN/NOTIFY,
 * other processes.
 *
 * @param notifications false if LISTEN/NOTIFY is unsupported or disabled
 */
export function connectedHints(
  em: EntityManager,
  session: OwnSession,
  notifications: { readonly connectionString: string | null } | false,
  logger: Logger,
): HintChannel {
  const { listeners, sender } = localHintsOf(em);
  const hints = new HintChannel(logger, listeners);

  if (notifications !== false) {
    hints.connect(
      new Notifications({
        run: () => (isConnected(em) ? onPool(em, session.read) : null),
        connect: stopped => connectListener(em, notifications.connectionString, stopped),
        sender,
        onHint: hint => hints.deliver(hint),
        table: async run => (await session.locatedTables(run)).job.sql,
        logger,
      }),
    );
  }

  return hints;
}
