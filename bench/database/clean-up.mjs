// Stands by a benchmark. When it is told to, or the pipe to it closes because the benchmark has ended, in whatever way, it takes away
// the folder that it is given, after the servers in it.
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const folder = process.argv[2];
const pollMs = 50;
const limitMs = 10_000;

await new Promise(resolve => {
  process.stdin.on('end', resolve).resume();
  process.on('SIGTERM', resolve);
});
await endServer(path.join(folder, 'postgresql', 'postmaster.pid'), 'SIGQUIT');
await endServer(path.join(folder, 'redis', 'redis.pid'), 'SIGTERM');
for (const flavor of ['mysql', 'mariadb']) await endServer(path.join(folder, flavor, 'pid'), 'SIGTERM');
fs.rmSync(folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 200 });
process.exit();

/** Each removes its file when it ends. */
async function endServer(pidFile, signal) {
  if (!fs.existsSync(pidFile)) return;

  try {
    process.kill(Number(fs.readFileSync(pidFile, 'utf8').split('\n')[0]), signal);
    for (let waited = 0; fs.existsSync(pidFile) && waited < limitMs; waited += pollMs) await sleep(pollMs);
  } catch {
    // It was gone already.
  }
}
