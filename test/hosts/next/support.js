import { MikroORM } from '@mikro-orm/postgresql';
import { jobEntities, Jobs } from 'mikro-orm-jobs';
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

export const orm = await MikroORM.init({ clientUrl: process.env.DATABASE_URL, entities: [...jobEntities] });
export const jobs = new Jobs({ orm });

/** Runs `next start` or `next dev`, and resolves when its executor has started. */
export async function startNext(command) {
  const args = ['node_modules/next/dist/bin/next', command, '--hostname', '127.0.0.1', '--port', '0'];
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(child, 'exit').then(([code]) => code);
  process.once('exit', () => child.kill());
  let printed = '';
  child.stdout.on('data', text => (printed += text));

  const [, port] = await until(() => {
    assert.equal(child.exitCode, null, printed);
    return /127\.0\.0\.1:(\d+)\D.*Ready/s.exec(printed);
  });
  // Next.js answers no request until `register()` has returned.
  assert.equal((await fetch(`http://127.0.0.1:${port}/orders`)).status, 405);

  const stop = () => {
    child.kill('SIGTERM');
    return exited;
  };
  return { port, stop };
}

export async function until(condition) {
  for (const deadline = Date.now() + 180_000; Date.now() < deadline; await sleep(50)) {
    const value = await condition();
    if (value) return value;
  }
  throw new Error(`Timed out: ${condition}`);
}
