import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

const root = path.resolve(import.meta.dirname, '../../../..');
export const builtPackage = path.join(root, 'node_modules/.cache/mikro-orm-jobs-built');

/** Builds the package that the commands of this file run from. */
export function buildPackage(): void {
  const program = path.join(import.meta.dirname, 'build.ts');
  execFileSync(process.execPath, ['--disable-warning=ExperimentalWarning', program, builtPackage], {
    cwd: root,
    stdio: 'pipe',
  });
}

export function removePackage(): void {
  fs.rmSync(builtPackage, { recursive: true, force: true });
}

export interface Ended {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly out: string;
  readonly err: string;
}

export interface Running {
  readonly process: ChildProcess;
  readonly ended: Promise<Ended>;
  /** Resolves when stdout has this text. */
  readonly said: (text: string) => Promise<void>;
}

/** An application folder that has only these MikroORM packages. */
export class Host {
  readonly folder = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-host-')));

  constructor(
    files: Readonly<Record<string, string | Buffer>>,
    packages: readonly string[] = ['core', 'sqlite', 'cli'],
  ) {
    fs.mkdirSync(path.join(this.folder, 'node_modules/@mikro-orm'), { recursive: true });
    for (const name of packages) {
      const place = `node_modules/@mikro-orm/${name}`;
      fs.symlinkSync(path.join(root, place), path.join(this.folder, place));
    }
    for (const [file, text] of Object.entries(files)) {
      fs.mkdirSync(path.dirname(path.join(this.folder, file)), { recursive: true });
      fs.writeFileSync(path.join(this.folder, file), text);
    }
  }

  /** Runs `npx mikro-orm-jobs …` there, without a terminal. */
  starts(...args: readonly string[]): Running {
    return this.#run(process.execPath, [path.join(builtPackage, 'dist/cli.mjs'), ...args]);
  }

  types(...args: readonly string[]): Promise<Ended> {
    return this.starts(...args).ended;
  }

  /** Runs a shell line there, with `jobs` as the command. */
  shell(line: string): Promise<Ended> {
    const command = `'${process.execPath}' '${path.join(builtPackage, 'dist/cli.mjs')}'`;
    return this.#run('sh', ['-c', line.replaceAll('jobs', command)]).ended;
  }

  /** Runs a test program there. */
  runs(program: string, ...args: readonly string[]): Promise<Ended> {
    return this.#run(process.execPath, [path.join(root, program), ...args]).ended;
  }

  remove(): void {
    fs.rmSync(this.folder, { recursive: true });
  }

  #run(command: string, args: readonly string[]): Running {
    const env = {
      ...withoutJest(process.env),
      NODE_OPTIONS: '--disable-warning=ExperimentalWarning',
      MIKRO_ORM_ALLOW_VERSION_MISMATCH: '1', // the pinned `@mikro-orm/cli` may be older than the core
    };
    const child = spawn(command, args, { cwd: this.folder, env, stdio: ['ignore', 'pipe', 'pipe'] });
    const texts = { out: '', err: '' };
    child.stdout.setEncoding('utf8').on('data', (text: string) => (texts.out += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => (texts.err += text));
    const ended = new Promise<Ended>(resolve =>
      child.once('close', (code, signal) => resolve({ code, signal, ...texts })),
    );

    return {
      process: child,
      ended,
      said: text =>
        new Promise((resolve, reject) => {
          const look = () => texts.out.includes(text) && resolve();
          child.stdout.on('data', look);
          look();
          void ended.then(({ code, err }) =>
            reject(new Error(`It ended with ${code} and never said "${text}".\n${err}`)),
          );
        }),
    };
  }
}

/** Other programs act on Jest's environment variables: MikroORM would assume that TypeScript is available. */
function withoutJest(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(env).filter(([name]) => !/^(JEST|MIKRO_ORM|NODE_ENV|FORCE_COLOR)/.test(name)),
  );
}
