// A local MySQL or MariaDB server for tests, benchmarks and examples. Needs the binaries, not a running service.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { condaPrograms } from './conda-programs.ts';
import { freePort } from './postgres-server.ts';

export type MysqlFlavor = 'mysql' | 'mariadb';

type Settings = Readonly<Record<string, string>>;

const serverPrograms = { mysql: 'mysqld', mariadb: 'mariadbd' };

export class MysqlServer {
  readonly url: string;
  readonly #flavor: MysqlFlavor;
  readonly #flags: readonly string[];
  #process: ChildProcess | null = null;

  private constructor(flavor: MysqlFlavor, folder: string, port: number, settings: Settings) {
    const all = {
      port: String(port),
      bind_address: '127.0.0.1',
      socket: path.join(folder, 'socket'),
      pid_file: path.join(folder, 'pid'),
      // Any other server that starts would delete MariaDB's temporary tables in a shared folder.
      ...(flavor === 'mysql' ? { mysqlx: 'off' } : { tmpdir: folder }),
      ...settings,
    };
    this.url = `mysql://root@127.0.0.1:${port}`;
    this.#flavor = flavor;
    this.#flags = [...commonFlags(folder), ...Object.entries(all).map(([name, value]) => `--${name}=${value}`)];
    process.on('exit', () => this.#process?.kill('SIGKILL'));
  }

  /** Whether the server is on the `PATH`. If MySQL isn't, the other methods fetch it with micromamba. */
  static isInstalled(flavor: MysqlFlavor): boolean {
    return installedProgram(flavor, serverPrograms[flavor]) !== undefined;
  }

  /** Initializes a data directory in an empty or missing folder. The `root` user has no password. */
  static initialise(flavor: MysqlFlavor, folder: string): void {
    fs.mkdirSync(folder, { recursive: true });
    const [name, ...flags] =
      flavor === 'mysql'
        ? ['mysqld', '--initialize-insecure']
        : ['mariadb-install-db', '--auth-root-authentication-method=normal', '--skip-test-db'];

    execFileSync(program(flavor, name), [...commonFlags(folder), ...flags], { stdio: 'pipe' });
  }

  /** Starts a server on a free port, with its data in a folder that `initialise` has created. */
  static async start(flavor: MysqlFlavor, folder: string, settings: Settings = {}): Promise<MysqlServer> {
    const server = new MysqlServer(flavor, folder, await freePort(), settings);
    await server.start();

    return server;
  }

  get pid(): number {
    return this.#process!.pid!;
  }

  /** Starts the server with the same port and data directory. */
  async start(): Promise<void> {
    const name = serverPrograms[this.#flavor];
    this.#process = spawn(program(this.#flavor, name), this.#flags, { stdio: ['ignore', 'ignore', 'pipe'] });

    await isReady(this.#process);
  }

  async stop(): Promise<void> {
    await this.#end('SIGTERM');
  }

  /** Simulates a crash: the next start replays the redo log. */
  async crash(): Promise<void> {
    await this.#end('SIGKILL');
  }

  async #end(signal: NodeJS.Signals): Promise<void> {
    const server = this.#process!;
    if (server.exitCode === null && server.signalCode === null) {
      const ended = once(server, 'exit');
      server.kill(signal);
      await ended;
    }
  }
}

/** `--no-defaults` must come first. */
function commonFlags(folder: string): string[] {
  return ['--no-defaults', `--datadir=${folder}`, `--user=${os.userInfo().username}`];
}

async function isReady(server: ChildProcess): Promise<void> {
  let output = '';

  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.once('exit', () => reject(new Error(`The database server did not start.\n${output}`)));
    server.stderr!.on('data', (text: Buffer) => {
      output = (output + String(text)).slice(-10_000);
      if (output.includes('ready for connections')) resolve();
    });
  });
}

function installedProgram(flavor: MysqlFlavor, name: string): string | undefined {
  const folders = [...(process.env.PATH ?? '').split(path.delimiter), '/usr/sbin'];
  // MariaDB's packages install `mysqld` as a link.
  return folders
    .map(folder => path.join(folder, name))
    .find(file => fs.existsSync(file) && (flavor === 'mariadb' || !fs.realpathSync(file).includes('mariadb')));
}

function program(flavor: MysqlFlavor, name: string): string {
  const installed = installedProgram(flavor, name);
  if (installed !== undefined) return installed;
  if (flavor === 'mariadb') {
    throw new Error("MariaDB wasn't found. Install it (`apt-get install mariadb-server`); it needn't run.");
  }

  try {
    return path.join(condaPrograms('mysql', 'mysql-server=8.4'), name);
  } catch (cause) {
    throw new Error("MySQL wasn't found. Install MySQL 8.0.28 or later, or micromamba; the server needn't run.", {
      cause,
    });
  }
}
