/*
 * Simulates the remote platform: a task server on 127.0.0.1, which keeps its tasks in memory.
 *
 *   npm run example -- task-server [--port <number>] [--lose-answers <share>] [--busy <share>] [--forbid]
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { parseArgs } from 'node:util';

export interface ServerOptions {
  /** 0 picks a free port. */
  readonly port?: number;
  /** The fraction of submissions, 0 to 1, whose task is stored but whose response is lost. */
  readonly loseAnswers?: number;
  /** The fraction of submissions that are rejected with 429. */
  readonly busy?: number;
  /** Rejects all submissions with 403. */
  readonly forbid?: boolean;
}

interface StoredTask {
  readonly id: string;
  readonly key: string;
  readonly request: string;
  result: string | null;
}

type Answer = readonly [status: number, task?: StoredTask];

const workMs = 5000;

/** Starts the fake platform. Returns its URL and a function that stops it. */
export async function startServer({ port = 0, loseAnswers = 0, busy = 0, forbid = false }: ServerOptions = {}) {
  const tasks = new Map<string, StoredTask>();
  const [isLost, isBusy] = [evenly(loseAnswers), evenly(busy)];

  function submit(key: string, request: string): Answer {
    const known = tasks.get(key);
    if (forbid) return [403];
    if (isBusy()) return [429];
    if (known) return known.request === request ? [200, known] : [409];

    const task: StoredTask = { id: randomUUID(), key, request, result: null };
    tasks.set(key, task);
    const { timeoutMs = workMs } = JSON.parse(request) as { timeoutMs?: number };
    const result = timeoutMs < workMs ? 'timed out' : `reports/${task.id}.pdf`;
    setTimeout(() => (task.result ??= result), Math.min(timeoutMs, workMs)).unref();
    return [201, task];
  }

  function find(id: string | undefined): Answer {
    const task = [...tasks.values()].find(task => task.id === id);
    return task ? [200, task] : [404];
  }

  function cancel(id: string | undefined): Answer {
    const [status, task] = find(id);
    if (task) task.result ??= 'cancelled';
    return [status, task];
  }

  async function receive(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const key = request.headers['idempotency-key'];
    const answer: Answer = typeof key === 'string' ? submit(key, await text(request)) : [400];
    const [status, task] = answer;
    const isAnswerLost = task !== undefined && isLost();

    console.log(`platform: ${String(key)} → ${status}${isAnswerLost ? ', answer lost' : ''}`);
    if (isAnswerLost) request.socket.destroy();
    else reply(response, answer);
  }

  const server = createServer((request, response) => {
    const [, place, id, action] = request.url!.split('/');

    switch ([request.method, place, id && ':id', action].filter(Boolean).join(' ')) {
      case 'POST tasks':
        return void receive(request, response).catch(() => request.socket.destroy()); // the client disconnected
      case 'GET tasks :id':
        return reply(response, find(id));
      case 'POST tasks :id cancel':
        return reply(response, cancel(id));
      default:
        return reply(response, [404]);
    }
  });
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');

  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    stop: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

function reply(response: ServerResponse, [status, task]: Answer): void {
  response.writeHead(status, status === 429 ? { 'retry-after': '1' } : {}).end(JSON.stringify(task ?? null));
}

/** Returns a function that is true for this fraction of its calls, evenly spread, starting with the first. */
function evenly(share: number): () => boolean {
  if (!(share >= 0 && share <= 1)) throw new Error(`expected a fraction from 0 to 1, got ${share}`);
  let calls = 0;

  return () => Math.ceil((calls + 1) * share) > Math.ceil(calls++ * share);
}

if (process.argv[1] === import.meta.filename) {
  const { values } = parseArgs({
    options: {
      port: { type: 'string', default: '0' },
      'lose-answers': { type: 'string', default: '0' },
      busy: { type: 'string', default: '0' },
      forbid: { type: 'boolean', default: false },
    },
  });
  const { url } = await startServer({
    port: Number(values.port),
    loseAnswers: Number(values['lose-answers']),
    busy: Number(values.busy),
    forbid: values.forbid,
  });
  console.log(`listening on ${url}`);
}
