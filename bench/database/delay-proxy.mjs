import { once } from 'node:events';
import net from 'node:net';

/** Starts a loopback proxy to `url` that delays each direction by half of `rttMs`. */
export async function startDelayProxy(url, rttMs) {
  const { hostname: host, port } = new URL(url);
  const proxy = net.createServer({ noDelay: true }, client => {
    const upstream = net.connect({ host, port: Number(port), noDelay: true });
    forward(client, upstream, rttMs / 2);
    forward(upstream, client, rttMs / 2);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');

  return { url: Object.assign(new URL(url), { port: proxy.address().port }).href, stop: () => proxy.close() };
}

/** Timers of equal length fire in order, so the bytes stay in order. */
function forward(from, to, delayMs) {
  from.on('data', data => setTimeout(() => to.destroyed || to.write(data), delayMs));
  from.on('close', () => setTimeout(() => to.destroy(), delayMs));
  // A killed process resets its connections, and `close` follows.
  from.on('error', () => {});
}
