import type { Options, SocketOptions } from 'amqplib';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { checkKnownRedacted } from '../../core/basics/known-options.ts';
import type { BrokerOptions } from '../broker.ts';
import type { RabbitmqWriteResult } from './wire-format.ts';

/** The options of `rabbitmq()`. */
export interface RabbitmqOptions extends BrokerOptions<RabbitmqWriteResult> {
  /** `amqp://user:password@host/vhost`, `amqps://…`, or an `amqplib` connection object. */
  readonly url: string | Options.Connect;
  /**
   * The existing exchange to publish to. The routing key is the message's `destination`, or else its name.
   * @default '', the default exchange, which routes by queue name
   */
  readonly exchange?: string;
  /** Socket options, such as `{ ca }` for TLS. The `timeout` of a connection attempt defaults to 10 s. */
  readonly socket?: SocketOptions;
}

export type ResolvedRabbitmqOptions = RabbitmqOptions & Required<Omit<RabbitmqOptions, 'write' | 'logger'>>;

/** @throws InvalidOptionError */
export function resolveRabbitmqOptions(options: RabbitmqOptions): ResolvedRabbitmqOptions {
  checkKnownRedacted(options, ['url', 'exchange', 'socket', 'write', 'logger']);
  const { url, exchange = '', socket = {}, write, logger } = options;
  if (typeof url === 'string' ? !/^amqps?:\/\//.test(url) : typeof url !== 'object' || url === null) {
    throw new InvalidOptionError('url', 'begin with `amqp://` or `amqps://`', typeof url);
  }
  if (typeof exchange !== 'string') {
    throw new InvalidOptionError('exchange', 'be the name of an exchange', exchange);
  }

  return { url, exchange, socket, write, logger };
}
