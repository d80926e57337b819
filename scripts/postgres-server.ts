// A local PostgreSQL server for tests, benchmarks and examples. Needs the binaries, not a running service.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { condaPrograms } from './conda-programs.ts';

export class PostgresServer {
  readonly url: string;
  readonly #folder: string;
  readonly #port: number;
  readonly #settings: Readonly<Record<string, string>>;
  #process: ChildProcess | null = null;

  private constructor(folder: string, port: number, settings: Readonly<Record<string, string>>) {
    this.url = `postgresql://postgres:postgres@127.0.0.1:${port}/postgres`;
    this.#folder = folder;
    this.#port = port;
    this.#settings = settings;
    // Stop the server at exit, in case the caller never calls stop().
    process.on('exit', () => this.#process?.kill('SIGQUIT'));
  }

  /** Whether PostgreSQL's binaries are installed, or could be installed from conda-forge. */
  static isAvailable(): boolean {
    try {
      program('postgres');
      return true;
    } catch {
      return false;
    }
  }

  /** Starts a server on a free port, with its data in a folder that `initialise` has created. */
  static async start(folder: string, settings: Readonly<Record<string, string>> = {}): Promise<PostgresServer> {
    const server = new PostgresServer(folder, await freePort(), settings);
    await server.start();

    return server;
  }

  /** Initializes a data directory in an empty or missing folder. */
  static initialise(folder: string): void {
    fs.mkdirSync(folder, { recursive: true });
    if (isRoot) fs.chownSync(folder, nobody().uid, nobody().gid);
    const options = ['--username=postgres', '--auth=trust', '--encoding=UTF8', '--locale=C', '--no-sync'];

    execFileSync(program('initdb'), ['-D', folder, ...options], { ...asNobody(folder), stdio: 'pipe' });
  }

  get pid(): number {
    return this.#process!.pid!;
  }

  /** Starts the server with the same port and data directory. */
  async start(): Promise<void> {
    const settings = { listen_addresses: '127.0.0.1', unix_socket_directories: '', ...this.#settings };
    const flags = Object.entries(settings).flatMap(([name, value]) => ['-c', `${name}=${value}`]);
    const server = spawn(program('postgres'), ['-D', this.#folder, '-p', String(this.#port), ...flags], {
      ...asNobody(this.#folder),
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    this.#process = server;

    await isReady(server);
  }

  async stop(): Promise<void> {
    await this.#end('SIGINT');
  }

  /** Simulates a crash: the next start replays the WAL. */
  async crash(): Promise<void> {
    await this.#end('SIGQUIT');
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

async function isReady(server: ChildProcess): Promise<void> {
  let output = '';

  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.once('exit', () => reject(new Error(`PostgreSQL did not start.\n${output}`)));
    server.stderr!.on('data', (text: Buffer) => {
      output = (output + String(text)).slice(-10_000);
      if (output.includes('ready to accept connections')) resolve();
    });
  });
}

const isRoot = process.getuid?.() === 0;

/** PostgreSQL and PgBouncer refuse to run as root. */
export function asNobody(folder: string): { cwd: string; uid?: number; gid?: number } {
  return { cwd: folder, ...(isRoot && nobody()) };
}

function nobody(): { uid: number; gid: number } {
  const [uid, gid] = ['-u', '-g'].map(which => Number(execFileSync('id', [which, 'nobody'], { encoding: 'utf8' })));
  return { uid: uid!, gid: gid! };
}

let programs: string | undefined;

function program(name: 'initdb' | 'postgres'): string {
  programs ??= installed() ?? installedFromConda();
  return path.join(programs, name);
}

/** Finds the binaries on the PATH, or else the newest version in the Debian, Red Hat and Homebrew locations. */
function installed(): string | undefined {
  const usual = '/usr/lib/postgresql/*/bin /usr/pgsql-*/bin /opt/homebrew/opt/postgresql*/bin';
  const found = execFileSync('sh', ['-c', `ls -d ${usual} 2>/dev/null | sort -rV`], { encoding: 'utf8' }).split('\n');

  return [...(process.env.PATH ?? '').split(path.delimiter), ...found].find(hasServer);
}

function hasServer(folder: string): boolean {
  return ['initdb', 'postgres'].every(name => fs.existsSync(path.join(folder, name)));
}

function installedFromConda(): string {
  try {
    return condaPrograms('postgresql', 'postgresql=18');
  } catch (cause) {
    throw new Error(
      "PostgreSQL wasn't found. Install it (`apt-get install postgresql`, `brew install postgresql`); it needn't run.",
      { cause },
    );
  }
}

/** Below the ephemeral range, so that no other socket is given the port before its server starts or restarts. */
export async function freePort(): Promise<number> {
  const port = randomInt(11_000, 32_768);
  const probe = net.createServer().listen(port, '127.0.0.1');
  try {
    await once(probe, 'listening');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return freePort();
    throw error;
  }
  probe.close();
  await once(probe, 'close');

  return port;
}
