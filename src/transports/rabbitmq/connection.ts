import type { Channel, ChannelModel, SocketOptions } from 'amqplib';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { settlesWithin } from '../../core/loops/waiting.ts';
import { clientOf } from '../missing-package-error.ts';
import type { Connection } from '../lazy-connection.ts';
import type { ResolvedRabbitmqOptions } from './options.ts';

/** A channel on a connection of its own. */
export interface OpenChannel extends Connection {
  readonly channel: Channel;
  /** What the server has announced. Other brokers that speak AMQP 0-9-1 have another `product`. */
  readonly server: { readonly product?: string; readonly version?: string };
}

type Connecting = Pick<ResolvedRabbitmqOptions, 'url' | 'socket'>;

const connectTimeoutMs = 10_000;
const closeTimeoutMs = 3000;

/**
 * Opens a channel and runs `subscribe` as part of the connect, because a server can fall silent at any request.
 * Aborting the signal rejects a connect in progress, and has no effect afterwards.
 */
export function openConsuming<T>(
  options: Connecting,
  signal: AbortSignal,
  subscribe: (open: OpenChannel) => Promise<T>,
): Promise<T> {
  return openConnection(options, signal, async (client, connection) => {
    const channel = await client.createChannel();
    // A channel that the server closes emits its error. One that ends with the connection has the connection's reason.
    const failed = new Promise<Error>(resolve => channel.on('error', resolve));
    const server = client.connection.serverProperties;

    return subscribe({ ...connection, channel, server, closed: Promise.race([failed, connection.closed]) });
  });
}

/**
 * Connects and runs `prepare`, both within `socket.timeout` and until the signal is aborted. amqplib's own timeout is
 * off by default, and ends with the handshake.
 */
export async function openConnection<T>(
  { url, socket }: Connecting,
  signal: AbortSignal,
  prepare: (client: ChannelModel, connection: Connection) => Promise<T>,
): Promise<T> {
  // Imported lazily, so that a missing package gets an error that names it.
  const { connect } = await clientOf('amqplib', () => import('amqplib'));
  signal.throwIfAborted();

  // amqplib passes its options to the socket, which is destroyed when their signal is aborted.
  const destroy = new AbortController();
  const given: SocketOptions & { signal?: AbortSignal } = { ...socket };
  const { timeout = connectTimeoutMs, noDelay = true, signal: usersSignal } = given;
  const socketOptions = {
    ...given,
    // amqplib writes a message above 2 KB in pieces, and Nagle's algorithm delays the last one by 40 ms.
    noDelay,
    timeout: undefined,
    signal: usersSignal ? AbortSignal.any([usersSignal, destroy.signal]) : destroy.signal,
  };
  const onAbort = () => destroy.abort(signal.reason);
  const timer = timeout > 0 ? setTimeout(() => destroy.abort(timeoutError(timeout)), timeout) : undefined;
  signal.addEventListener('abort', onAbort);
  let connection: Connection | undefined;

  try {
    const client = await connect(url, socketOptions);
    connection = connectionOf(client, destroy);
    return await prepare(client, connection);
  } catch (error) {
    const reason: unknown = destroy.signal.aborted ? destroy.signal.reason : error;
    await connection?.close();
    throw connection === undefined && typeof url === 'string' && !URL.canParse(url) ? invalidUrlError() : reason;
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', onAbort);
  }
}

function connectionOf(client: ChannelModel, destroy: AbortController): Connection {
  const closed = new Promise<Error | undefined>(resolve => {
    client.on('error', (error: Error) => resolve(destroy.signal.aborted ? undefined : error));
    client.on('close', resolve);
  });
  const close = async () => {
    // `close()` throws at once if the connection is closing, and never settles if the server has gone silent.
    await settlesWithin((async () => client.close())(), closeTimeoutMs);
    destroy.abort();
  };
  let closing: Promise<void> | undefined;

  return { closed, close: () => (closing ??= close()) };
}

function timeoutError(ms: number): Error {
  const message = `RabbitMQ did not accept the connection within ${ms} ms. Check \`url\`, or raise \`socket.timeout\`.`;
  return Object.assign(new Error(message), { code: 'ETIMEDOUT' });
}

/** Omits the URL and the parser's error, which would put the password into the log. */
function invalidUrlError(): Error {
  return new InvalidOptionError('url', 'be a valid URL, with the user name and password percent-encoded', 'string');
}
