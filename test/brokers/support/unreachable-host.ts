import { once } from 'node:events';
import net from 'node:net';
import { Worker } from 'node:worker_threads';

const listenAndBlock = `
  const server = require('node:net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => {
    require('node:worker_threads').parentPort.postMessage(server.address().port);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });
`;

/** A loopback port at which a TCP connect stays pending, as at a host that is off: its accept queue is full. */
export async function unreachableHost(): Promise<{ readonly port: number; stop(): Promise<void> }> {
  const listener = new Worker(listenAndBlock, { eval: true, execArgv: [] });
  const [port] = (await once(listener, 'message')) as [number];
  // Linux queues one connection more than `backlog`.
  const queued = [1, 2].map(() => net.connect(port, '127.0.0.1').on('error', () => {}));
  await Promise.race(queued.map(socket => once(socket, 'connect')));

  return {
    port,
    async stop() {
      queued.forEach(socket => socket.destroy());
      await listener.terminate();
    },
  };
}
