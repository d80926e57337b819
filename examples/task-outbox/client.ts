import { z } from 'zod';
import { PermanentError, RetryAfterError } from '../../src/index.ts';

const taskSchema = z.object({ id: z.string().min(1), key: z.string(), result: z.string().nullable() });

/** A task as the platform reports it. It has no result until it is finished. */
export type Task = z.infer<typeof taskSchema>;

/**
 * A client for the remote platform. Each call returns a task, or throws the error that the handler should throw:
 * `PermanentError` if an operator must intervene, `RetryAfterError` if the platform is busy, and any other error if the
 * outcome of the request is unknown.
 */
export class TaskClient {
  readonly #server: URL;

  /** @throws TypeError for an invalid URL */
  constructor(server: string) {
    this.#server = new URL(server);
  }

  /** Idempotent: the platform creates one task per key. */
  async submit(key: string, request: string, signal?: AbortSignal): Promise<Task> {
    const headers = { 'idempotency-key': key, 'content-type': 'application/json' };
    const task = await this.#call('/tasks', signal, { method: 'POST', headers, body: request });
    if (task.key !== key) throw new PermanentError(`the platform returned the task of ${task.key} instead of ${key}`);

    return task;
  }

  get(id: string, signal?: AbortSignal): Promise<Task> {
    return this.#call(`/tasks/${encodeURIComponent(id)}`, signal);
  }

  cancel(id: string, signal?: AbortSignal): Promise<Task> {
    return this.#call(`/tasks/${encodeURIComponent(id)}/cancel`, signal, { method: 'POST' });
  }

  async #call(path: string, signal?: AbortSignal, request?: RequestInit): Promise<Task> {
    const timeLimit = AbortSignal.timeout(10_000);
    const response = await fetch(new URL(path, this.#server), {
      ...request,
      redirect: 'manual', // never send the request to another host
      signal: signal ? AbortSignal.any([signal, timeLimit]) : timeLimit,
    });
    if (!response.ok) throw errorFor(response);

    const { data: task, error } = taskSchema.safeParse(await response.json());
    if (error) throw new PermanentError('the platform returned an invalid task', { cause: error });
    return task;
  }
}

function errorFor({ status, headers }: Response): Error {
  const message = `the platform returned HTTP ${status}`;
  const after = headers.get('retry-after') ?? '';
  const waitMs = /^\d+$/.test(after) ? Number(after) * 1000 : Date.parse(after) - Date.now();

  if (status === 429 && waitMs > 0) return new RetryAfterError(waitMs, message);
  if (status === 408 || status === 429 || status >= 500) return new Error(message);
  return new PermanentError(message);
}
