import type { EntityManager } from '@mikro-orm/core';
import { MikroOrmAdapter, type AdapterOptions } from '../../src/adapter/mikro-orm-adapter.ts';
import { SettableClock, type Clock } from '../../src/core/basics/clock.ts';
import { consoleLogger } from '../../src/core/basics/logger.ts';
import { EventStream } from '../../src/core/events/event-stream.ts';

/** The adapter that `Jobs` builds on an ORM, for testing its parts. It doesn't listen to other processes. */
export function adapterOf<Em extends EntityManager>(
  em: Em,
  clock: Clock,
  { logger = consoleLogger, ...options }: Partial<AdapterOptions<Em>> = {},
): MikroOrmAdapter<Em> {
  return new MikroOrmAdapter({
    em,
    context: [],
    clock: new SettableClock(clock),
    logger,
    events: new EventStream(logger),
    stage: () => Promise.reject(new Error('Batches need `Jobs`.')),
    random: Math.random,
    connectionTimeoutMs: 30_000,
    notifications: false,
    ...options,
  });
}
