import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { asNobody, freePort } from '../../../scripts/postgres-server.ts';

// Debian installs it in a folder that is only on root's PATH.
const env = { ...process.env, PATH: `${process.env.PATH}${path.delimiter}/usr/sbin` };

/** A PgBouncer in transaction mode, in front of every database of a server. */
export class PgBouncer {
  static readonly isInstalled = spawnSync('pgbouncer', ['--version'], { env }).status === 0;
  /** The server's address through the pooler. */
  readonly url: string;
  readonly #folder: string;
  readonly #process: ChildProcess;

  /** @param more lines for its configuration */
  static async start(server: string, more: readonly string[] = []): Promise<PgBouncer> {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-pgbouncer-'));
    const port = await freePort();
    const { hostname, port: serverPort, username, password } = new URL(server);
    const settings = [
      '[databases]',
      `* = host=${hostname} port=${serverPort || 5432}`,
      '[pgbouncer]',
      'listen_addr = 127.0.0.1',
      `listen_port = ${port}`,
      'unix_socket_dir =',
      'auth_type = trust',
      `auth_file = ${folder}/users.txt`,
      'pool_mode = transaction',
      ...more,
    ];
    fs.writeFileSync(path.join(folder, 'users.txt'), `"${username}" "${password}"\n`);
    fs.writeFileSync(path.join(folder, 'pgbouncer.ini'), settings.join('\n'));
    fs.chmodSync(folder, 0o755);

    const bouncer = new PgBouncer(folder, behind(server, port));
    await bouncer.#isReady();

    return bouncer;
  }

  private constructor(folder: string, url: string) {
    this.#folder = folder;
    this.url = url;
    this.#process = spawn('pgbouncer', [path.join(folder, 'pgbouncer.ini')], {
      ...asNobody(folder),
      env,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    process.on('exit', () => this.#process.kill('SIGKILL'));
  }

  async stop(): Promise<void> {
    const ended = once(this.#process, 'exit');
    this.#process.kill('SIGKILL');
    await ended;
    fs.rmSync(this.#folder, { recursive: true });
  }

  async #isReady(): Promise<void> {
    let said = '';

    await new Promise<void>((resolve, reject) => {
      this.#process.once('error', reject);
      this.#process.once('exit', () => reject(new Error(`PgBouncer did not start.\n${said}`)));
      this.#process.stderr!.on('data', (text: Buffer) => {
        said = (said + String(text)).slice(-10_000);
        if (said.includes('process up')) resolve();
      });
    });
  }
}

function behind(server: string, port: number): string {
  const url = new URL(server);
  url.hostname = '127.0.0.1';
  url.port = String(port);

  return url.href;
}
