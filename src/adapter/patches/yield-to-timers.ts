import type { EntityManager } from '@mikro-orm/core';
import { msBetween, uptime, type Micros } from '../../core/basics/clock.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { ormConnectionOf, type OrmConnection } from '../drivers/mikro-orm.ts';

/** How long statements may run back to back before yielding to the event loop. */
const maxBlockingMs = 50;

const patched = new WeakSet<OrmConnection>();

/**
 * SQLite drivers are synchronous, so a loop of awaited statements never returns to the event loop: no executor renews
 * its lease and no timeout fires. This makes such a loop wait for one turn of the event loop every 50 ms. No
 * version of MikroORM (6.6 to 7.2.16) yields by itself.
 *
 * It never waits inside a transaction. That would hold the write lock for longer, and a lease renewal couldn't run
 * anyway: the transaction holds the only connection.
 */
export function yieldToTimers(em: EntityManager): void {
  const connection = ormConnectionOf(em);
  if (patched.has(connection)) {
    return;
  }

  const [execute, begin] = [connection.execute.bind(connection), connection.begin.bind(connection)];
  const withYield = createYielder();
  patched.add(connection);
  connection.execute = (...args) => withYield(args[3], () => execute(...args));
  connection.begin = options => withYield(options?.ctx, () => begin(options));
}

function createYielder(): <T>(transaction: unknown, send: () => Promise<T>) => Promise<T> {
  let turn: { readonly since: Micros; readonly ended: Promise<unknown> } | null = null;

  return (transaction, send) => {
    if (transaction) {
      return send();
    }

    turn ??= { since: uptime.now(), ended: nextTurn().then(() => (turn = null)) };
    return msBetween(turn.since, uptime.now()) < maxBlockingMs ? send() : turn.ended.then(send);
  };
}
