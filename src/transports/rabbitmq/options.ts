import type { Options, SocketOptions } from 'amqplib';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnownRedacted } from '../../core/basics/known-options.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { OutgoingMessage } from '../../core/messages/transport.ts';
import type { RabbitmqWriteResult } from './wire-format.ts';

/** The options of `rabbitmq()`. */
export interface RabbitmqOptions {
  /** `amqp://user:password@host/vhost`, `amqps://…`, or an `amqplib` connection object. */
  readonly url: string | Options.Connect;
  /**
   * The existing exchange to publish to. The routing key is the message's `destination`, or else its name.
   * @default '', the default exchange, which routes by queue name
   */
  readonly exchange?: string;
  /** Socket options, such as `{ ca }` for TLS. The `timeout` of a connection attempt defaults to 10 s. */
  readonly socket?: SocketOptions;
  /**
   * Returns the body, headers and routing of an outgoing message, for consumers that expect another format.
   * It must be synchronous, and return the same result on every try. If it throws or its result is invalid, only that
   * message fails, and is retried.
   */
  readonly write?: (message: OutgoingMessage) => RabbitmqWriteResult;
  /** Receives the consumers' log entries. @default the logger of `JobsModule`, or else the console */
  readonly logger?: Logger;
}

export type ResolvedRabbitmqOptions = RabbitmqOptions & Required<Omit<RabbitmqOptions, 'write' | 'logger'>>;

/** @throws InvalidOptionError */
export function resolveRabbitmqOptions(options: RabbitmqOptions): ResolvedRabbitmqOptions {
  const {
    url,
    exchange = '',
    socket = {},
    write,
    logger,
  } = checkKnownRedacted(options, ['url', 'exchange', 'socket', 'write', 'logger']);
  if (typeof url === 'string' ? !/^amqps?:\/\//.test(url) : typeof url !== 'object' || url === null) {
    throw new InvalidOptionError('url', 'begin with `amqp://` or `amqps://`', typeof url);
  }
  if (typeof exchange !== 'string') {
    throw new InvalidOptionError('exchange', 'be the name of an exchange', exchange);
  }

  return { url, exchange, socket, write, logger };
}
