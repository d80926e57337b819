import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';

const channel = 'net.client.socket';

/**
 * Destroys the sockets that `connect` opened, if it fails. When a server accepts the connection and stays silent, the
 * client times out but leaves its socket open, and offers no handle to it. Each retry would leak one, and keep the
 * process alive.
 */
export async function closingOnFailure<T>(connect: () => Promise<T>): Promise<T> {
  const connecting = new AsyncLocalStorage<true>();
  const sockets: Socket[] = [];
  const collect = (message: unknown) => {
    if (connecting.getStore()) sockets.push((message as { readonly socket: Socket }).socket);
  };
  subscribe(channel, collect);

  try {
    return await connecting.run(true, connect);
  } catch (error) {
    sockets.forEach(socket => socket.destroy());
    throw error;
  } finally {
    unsubscribe(channel, collect);
    connecting.disable();
  }
}
