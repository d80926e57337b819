import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { condaPrograms } from '../../../scripts/conda-programs.ts';
import { freePort } from '../../../scripts/postgres-server.ts';

export interface ServerCommand {
  readonly program: string;
  readonly args?: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  /** The output that shows that the server is ready. */
  readonly ready: string;
}

/** A server that a test starts, crashes and starts again. */
export class ServerProcess {
  readonly #command: ServerCommand;
  #process: ChildProcess | null = null;

  constructor(command: ServerCommand) {
    this.#command = command;
    process.on('exit', () => this.#signal('SIGKILL'));
  }

  async start(): Promise<void> {
    const { program, args = [], env = process.env, ready } = this.#command;
    const server = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'], detached: true });
    this.#process = server;

    let said = '';
    await new Promise<void>((resolve, reject) => {
      const hear = (text: Buffer) => {
        said = (said + String(text)).slice(-10_000);
        if (said.includes(ready)) resolve();
      };
      server.stdout.on('data', hear);
      server.stderr.on('data', hear);
      server.once('error', reject);
      server.once('exit', () => reject(new Error(`${program} did not start.\n${said}`)));
    });
  }

  /** Kills the server, as in a power failure. */
  async crash(): Promise<void> {
    if (this.#process?.exitCode === null && this.#process.signalCode === null) {
      const ended = once(this.#process, 'exit');
      this.#signal('SIGKILL');
      await ended;
    }
  }

  /** Suspends the server. Its connections stay open. */
  freeze(): void {
    this.#signal('SIGSTOP');
  }

  thaw(): void {
    this.#signal('SIGCONT');
  }

  /** A script, too, and the server that it starts. */
  #signal(signal: NodeJS.Signals): void {
    try {
      process.kill(-this.#process!.pid!, signal);
    } catch {
      // It has ended.
    }
  }
}

/** Distinct ports: `freePort()` alone may return a port twice, as it releases each one. */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  while (ports.size < count) ports.add(await freePort());

  return [...ports];
}

/** The folder that contains the program; null if it isn't installed. */
export function folderOf(program: string, ...usual: readonly string[]): string | null {
  const folders = [...(process.env.PATH ?? '').split(path.delimiter), ...usual];
  return folders.find(folder => fs.existsSync(path.join(folder, program))) ?? null;
}

/** Also installs a missing program if micromamba is available. */
export function folderWith(program: string, ...usual: readonly string[]): string | null {
  const found = folderOf(program, ...usual);
  return found === null && spawnSync('micromamba', ['--version']).status === 0
    ? condaPrograms(program, program)
    : found;
}
