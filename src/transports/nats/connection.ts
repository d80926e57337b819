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

/** Aborting the signal rejects a connect in progress, and has no effect afterwards. */
export async function openJetStream({ connection }: NatsOptions, signal: AbortSignal): Promise<OpenJetStream> {
  // Imported lazily, so that a missing package gets an error that names the fix.
  const { connect, createInbox, headers } = await clientOf(
    '@nats-io/transport-node',
    () => import('@nats-io/transport-node'),
  );
  const { jetstream } = await clientOf('@nats-io/jetstream', () => import('@nats-io/jetstream'));
  const client = await closingUnusedSockets(signal, () =>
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
 * Destroys the sockets that `connect` opens and doesn't use, which would keep the process alive. The client tries each
 * server for the whole `timeout`, can't be cancelled, may leave the socket of a silent server open, and offers no handle
 * to it.
 */
async function closingUnusedSockets<T>(signal: AbortSignal, connect: () => Promise<T>): Promise<T> {
  signal.throwIfAborted();
  const connecting = new AsyncLocalStorage<true>();
  const sockets: Socket[] = [];
  const destroyAll = () => sockets.forEach(socket => socket.destroy());
  const collect = (message: unknown) => {
    if (!connecting.getStore()) return;

    sockets.push((message as { readonly socket: Socket }).socket);
    // Node announces a socket before it connects it, which would undo an earlier `destroy()`.
    if (signal.aborted) queueMicrotask(destroyAll);
  };
  subscribe(socketChannel, collect);
  signal.addEventListener('abort', destroyAll);

  try {
    const client = await connecting.run(true, connect);
    // The servers are tried in turn, so those before the one that answered were given up.
    const answered = sockets.findIndex(socket => !socket.destroyed && socket.bytesRead > 0);
    sockets.slice(0, Math.max(answered, 0)).forEach(socket => socket.destroy());
    return client;
  } catch (error) {
    destroyAll();
    throw error;
  } finally {
    signal.removeEventListener('abort', destroyAll);
    unsubscribe(socketChannel, collect);
    connecting.disable();
  }
}
