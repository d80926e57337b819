import { Socket } from 'node:net';
import { activeQueryOf, type PgClient, type PgProtocol } from '../drivers/pg.ts';

/**
 * Opens a connection for PostgreSQL's CancelRequest, which stays open until `ended` is aborted. Unlike
 * `pg_cancel_backend()`, the request needs no login or privilege, a pooler forwards it, and its secret key fits no other
 * session. `Client.cancel()` of `pg` 8 sends the key without TLS, and doesn't tell when the server has acted.
 *
 * @param stream the pool's option of that name
 * @returns a function that sends the request, and resolves when the server has confirmed it by closing the connection
 */
export async function prepareCancelRequest(
  client: PgClient,
  stream: unknown,
  ended: AbortSignal,
): Promise<() => Promise<void>> {
  const { processID, secretKey, ssl, sslNegotiation } = client;
  if (typeof processID !== 'number' || typeof secretKey !== 'number') {
    throw new Error('The connection has no cancel key, which some proxies and `pg-native` withhold.');
  }

  ended.throwIfAborted();
  const request = new client.connection.constructor({ stream: stream ?? socketToPeerOf(client), ssl, sslNegotiation });
  const closed = new Promise<void>(resolve => request.on('end', resolve));
  ended.addEventListener('abort', () => request.stream.destroy());
  await connect(request, client);

  return () => {
    failIfUnreplicated(client);
    // Nothing may follow, not even the end of the stream: PgBouncer would drop the request, and 1.18 can crash.
    request.cancel(processID, secretKey);
    return closed;
  };
}

/** The host's name may resolve to several servers or poolers, of which only one knows the key. */
function socketToPeerOf({ connection, ssl }: PgClient): Socket {
  const { remoteAddress, remotePort, encrypted } = connection.stream;
  if (encrypted && !ssl) {
    throw new Error("The connection is encrypted by the `stream` option of a pool that the library can't reach.");
  }

  const socket = new Socket();
  const connect = socket.connect.bind(socket);
  return remoteAddress ? Object.assign(socket, { connect: () => connect(remotePort!, remoteAddress) }) : socket;
}

/** Does what `pg`'s client does before it logs in. */
function connect(request: PgProtocol, { host, port, ssl, sslNegotiation }: PgClient): Promise<void> {
  return new Promise((resolve, reject) => {
    // Without this listener, a broken connection would crash the process.
    request.on('error', reject);
    request.on('end', () => reject(new Error('The server has closed the connection for the cancel request.')));
    request.on(ssl ? 'sslconnect' : 'connect', resolve);
    if (ssl && sslNegotiation !== 'direct') request.on('connect', () => request.requestSsl());

    if (host.startsWith('/')) request.connect(`${host}/.s.PGSQL.${port}`);
    else request.connect(port, host);
  });
}

/**
 * A statement outside a transaction commits by itself. If it is cancelled while that commit waits for a synchronous
 * replica, PostgreSQL reports success with a warning, although a failover could still lose the write.
 */
function failIfUnreplicated(client: PgClient): void {
  const { connection } = client;
  const query = activeQueryOf(client)!;
  const onNotice = ({ routine, message }: { readonly routine?: string; readonly message?: string }) => {
    if (routine === 'SyncRepWaitForLSN') {
      query._canceledDueToError = new Error(`The statement has committed, but may not be replicated: ${message}`);
    }
  };

  connection.on('notice', onNotice);
  connection.prependOnceListener('readyForQuery', () => connection.off('notice', onNotice));
}
