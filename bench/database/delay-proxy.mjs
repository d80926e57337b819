import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { median } from '../measure/numbers.mjs';
import { playRounds } from '../measure/rounds.mjs';

/**
 * Starts a loopback proxy to the local `url` that delays each direction by half of `rttMs`. Node's timers count whole
 * milliseconds and add at least 2 ms to a round trip, so they are only the fallback for when the C program doesn't compile.
 */
export async function startDelayProxy(url, rttMs) {
  const upstream = Number(new URL(url).port);
  const { port, stop } = (await startCompiled(upstream, rttMs / 2)) ?? (await startWithTimers(upstream, rttMs / 2));

  return { url: Object.assign(new URL(url), { port }).href, stop };
}

/** Returns `[rttMs, addedMs]` for each distinct `rttMs` of the shapes: the median time that its proxy adds to an echo. */
export async function measureDelays(shapes) {
  const delays = [];
  for (const rttMs of new Set(shapes.map(shape => shape.rttMs).filter(Boolean))) {
    delays.push([rttMs, Number((await addedMs(rttMs)).toFixed(2))]);
  }
  return delays.sort(([a], [b]) => a - b);
}

async function startCompiled(upstream, delayMs) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-proxy-'));
  const program = path.join(folder, 'delay-proxy');

  try {
    const { status } = spawnSync('cc', ['-O2', '-o', program, path.join(import.meta.dirname, 'delay-proxy.c')]);
    if (status !== 0) return undefined;

    const child = spawn(program, [upstream, Math.round(delayMs * 1e6)], { stdio: ['pipe', 'pipe', 'inherit'] });
    const exited = once(child, 'exit');
    const failed = exited.then(() => Promise.reject(new Error('The delay proxy has exited.')));
    const [port] = await Promise.race([once(child.stdout, 'data'), failed]);
    return { port: Number(port), stop: () => (child.stdin.end(), exited) };
  } finally {
    fs.rmSync(folder, { recursive: true });
  }
}

async function startWithTimers(port, delayMs) {
  const proxy = await listen(client => {
    const upstream = net.connect({ host: '127.0.0.1', port, noDelay: true });
    forward(client, upstream, delayMs);
    forward(upstream, client, delayMs);
  });

  return { port: proxy.address().port, stop: () => proxy.close() };
}

/** Timers of equal length fire in order, so the bytes stay in order. */
function forward(from, to, delayMs) {
  from.on('data', data => setTimeout(() => to.destroyed || to.write(data), delayMs));
  from.on('close', () => setTimeout(() => to.destroy(), delayMs));
  // A killed process resets its connections, and `close` follows.
  from.on('error', () => {});
}

async function addedMs(rttMs) {
  const echo = await listen(socket => socket.pipe(socket));
  const url = `tcp://127.0.0.1:${echo.address().port}`;
  const proxy = await startDelayProxy(url, rttMs);
  const sockets = [url, proxy.url].map(each => net.connect(new URL(each).port, '127.0.0.1').setNoDelay());

  try {
    const [direct, delayed] = await playRounds(sockets, [timeEcho], played => played < 300 / rttMs);
    return median(delayed.ms) - median(direct.ms);
  } finally {
    for (const socket of sockets) socket.destroy();
    await proxy.stop();
    echo.close();
  }
}

async function timeEcho(socket) {
  const startedAt = performance.now();
  socket.write('.');
  await once(socket, 'data');

  return { ms: performance.now() - startedAt };
}

async function listen(onConnection) {
  const server = net.createServer({ noDelay: true }, onConnection);
  await once(server.listen(0, '127.0.0.1'), 'listening');

  return server;
}
