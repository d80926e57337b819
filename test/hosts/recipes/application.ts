import type { ClientProxy } from '@nestjs/microservices';
import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { lastValueFrom } from 'rxjs';
import type { Database } from './database.js';
import type { Form } from './start.js';
import { until } from './until.js';

const started: Application[] = [];

/** A process of the Nest application. */
export class Application {
  output = '';
  #hasEnded = false;
  readonly #child: ChildProcess;

  constructor(form: Form, env: NodeJS.ProcessEnv) {
    this.#child = spawn(process.execPath, ['compiled/start.js', form], { env: { ...process.env, ...env } });
    for (const stream of [this.#child.stdout!, this.#child.stderr!]) stream.on('data', text => (this.output += text));
    this.#child.on('close', () => (this.#hasEnded = true));
  }

  async untilLogged(text: string): Promise<void> {
    await until(() => this.output.includes(text) || this.#hasEnded);
    assert.ok(this.output.includes(text), `The application ended without logging "${text}".`);
  }

  async kill(signal: NodeJS.Signals): Promise<void> {
    this.#child.kill(signal);
    await until(() => this.#hasEnded);
  }

  /** Sends SIGTERM while an insert is blocked, and unblocks it once the shutdown has nothing else to wait for. */
  async terminateWhileBlocked(database: Database): Promise<void> {
    await database.untilBlocked();
    const ended = this.kill('SIGTERM');
    await this.untilLogged('executor_stopped');
    await database.unblock();
    await ended;
  }
}

export async function start(form: Form, database: Database, env: NodeJS.ProcessEnv = {}): Promise<Application> {
  const app = new Application(form, {
    ...env,
    DATABASE_URL: database.url,
    PORT: `${randomUUID()}.sock`,
    NO_COLOR: '1',
    NODE_TEST_CONTEXT: undefined, // `JobsModule` starts nothing in a test
  });
  started.push(app);
  await app.untilLogged('application is ready');

  return app;
}

/** Prints the end of each process's log, which the check shows if a test fails. */
export async function killApplications(): Promise<void> {
  for (const app of started.splice(0)) {
    await app.kill('SIGKILL');
    console.log(app.output.slice(-2000));
  }
}

export function orderIds(length: number): string[] {
  return Array.from({ length }, (_, index) => `order-${index}`);
}

export async function emit(client: ClientProxy, pattern: string, ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map(id => lastValueFrom(client.emit(pattern, { eventId: id, orderId: id }))));
}
