import type { JetStreamClient } from '@nats-io/jetstream';
import type { MsgHdrs, NatsConnection } from '@nats-io/transport-node';
import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { InvalidOptionError } from '../../core/basics/errors.ts';
import { settlesWithin } from '../../core/loops/waiting.ts';
import type { Connection } from '../lazy-connection.ts';
import { clientOf } from '../missing-package-error.ts';
import type { NatsOptions } from './options.ts';

export interface OpenJetStream extends Connection {
  readonly client: NatsConnection;
  readonly jetstream: JetStreamClient;
  readonly headers: () => MsgHdrs;
  /** Creates a unique reply subject under the user's `inboxPrefix`. */
  readonly createInbox: () => string;
  /** Resolves when the server has received everything sent so far, or is unreachable. Never rejects. */
  flush(): Promise<void>;
  /** Closes the connection, with this error as the reason in `closed`. */
  fail(error: Error): void;
}

const socketChannel = 'net.client.socket';
const connectTimeoutMs = 10_000;
const closeTimeoutMs = 3000;

export async function openJetStream({ connection }: NatsOptions): Promise<OpenJetStream> {
  // Imported lazily, so that a missing package gets an error that names the fix.
  const { connect, createInbox, headers } = await clientOf(
    '@nats-io/transport-node',
    () => import('@nats-io/transport-node'),
  );
  const { jetstream } = await clientOf('@nats-io/jetstream', () => import('@nats-io/jetstream'));
  const client = await closingOnFailure(() =>
    connect({
      ...connection,
      timeout: connection.timeout ?? connectTimeoutMs,
      // The client's own reconnect would hide that the outcome of messages in flight is unknown.
      reconnect: false,
      waitOnFirstConnect: false,
      noAsyncTraces: true,
    }),
  ).catch((error: unknown) => {
    throw withoutCredentials(error);
  });
  const close = async () => void (await settlesWithin(client.close(), closeTimeoutMs));
  let failure: Error | undefined;

  return {
    client,
    jetstream: jetstream(client),
    headers,
    createInbox: () => createInbox(connection.inboxPrefix),
    closed: client.closed().then(reason => reason ?? failure),
    flush: async () => void (await settlesWithin(client.flush(), closeTimeoutMs)),
    close,
    fail(error) {
      if (!client.isClosed()) failure ??= error;
      void close();
    },
  };
}

/** Node's error for an invalid URL has the whole URL in its `input` field, including a password. */
function withoutCredentials(error: unknown): unknown {
  if ((error as { code?: unknown } | undefined)?.code !== 'ERR_INVALID_URL') {
    return error;
  }

  const rule = 'hold addresses such as `nats://host:4222`; pass credentials as `user` and `pass`, or as `token`';
  const message = `Invalid option: \`connection.servers\` must ${rule}.`;
  return new InvalidOptionError('connection.servers', rule, undefined, { message });
}

/**
 * Destroys the sockets that `connect` opened, if it fails. When a server accepts the connection and stays silent, the
 * client times out but leaves its socket open, and offers no handle to it. Each retry would leak one, and keep the
 * process alive.
 */
async function closingOnFailure<T>(connect: () => Promise<T>): Promise<T> {
  const connecting = new AsyncLocalStorage<true>();
  const sockets: Socket[] = [];
  const collect = (message: unknown) => {
    if (connecting.getStore()) sockets.push((message as { readonly socket: Socket }).socket);
  };
  subscribe(socketChannel, collect);

  try {
    return await connecting.run(true, connect);
  } catch (error) {
    sockets.forEach(socket => socket.destroy());
    throw error;
  } finally {
    unsubscribe(socketChannel, collect);
    connecting.disable();
  }
}
