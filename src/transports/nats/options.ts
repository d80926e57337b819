import type { NodeConnectionOptions } from '@nats-io/transport-node';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnownRedacted } from '../../core/basics/known-options.ts';
import type { Logger } from '../../core/basics/logger.ts';

/** The options of `nats()`. */
export interface NatsOptions {
  /**
   * Options for `connect()` of `@nats-io/transport-node`, such as `{ servers: 'nats://host:4222' }`, `user` or `tls`.
   * The connect `timeout` defaults to 10 s.
   */
  readonly connection: Omit<NodeConnectionOptions, 'reconnect' | 'waitOnFirstConnect'>;
  /** Receives the consumers' log entries. @default the logger of `JobsModule`, or else the console */
  readonly logger?: Logger;
}

/** @throws InvalidOptionError */
export function resolveNatsOptions(options: NatsOptions): NatsOptions {
  const { connection, logger } = checkKnownRedacted(options, ['connection', 'logger']);
  if (typeof connection !== 'object' || connection === null) {
    const rule = "be an object such as `{ servers: 'nats://host:4222' }`";
    throw new InvalidOptionError('connection', rule, typeof connection);
  }

  return { connection, logger };
}
