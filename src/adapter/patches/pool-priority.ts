import { hasPriority } from '../../core/loops/connection-priority.ts';
import { setCheckout } from './checkout-wrappers.ts';

/** How long a request with priority keeps its place. A pool without a backlog therefore keeps its order. */
const patienceMs = 250;

/** The checkout method and the private wait queue of the pools of `pg`, `mysql2` and knex. */
const poolShapes = [
  ['connect', '_pendingQueue'],
  ['getConnection', '_connectionQueue'],
  ['acquire', 'pendingAcquires'],
] as const;

/** An array or, in `mysql2`, a ring buffer. */
interface WaitQueue {
  readonly length: number;
  at?(index: number): object;
  peekAt?(index: number): object;
  splice(index: number, count: number, ...inserted: object[]): unknown;
}

type QueueingPool = Record<(typeof poolShapes)[number][0], (...args: unknown[]) => unknown> &
  Record<(typeof poolShapes)[number][1], WaitQueue>;

const moved = new WeakSet<object>();

/**
 * Moves requests with priority to the front of the pool's wait queue. The pools of `pg` 8, `mysql2` 3 and knex 3 serve
 * strictly in order, so a burst of the application's queries would delay a lease renewal until the lease has expired.
 *
 * A pool that releases no connection still renews nothing, so other processes take over from a deadlocked one.
 */
export function servePriorityFirst(client: object): void {
  const pool = client as QueueingPool;
  const [method, queueName] = shapeOf(pool) ?? [];
  if (method === undefined || queueName === undefined) {
    return;
  }

  const checkOut = pool[method].bind(pool);
  setCheckout(pool, method, (...args) => {
    const ahead = pool[queueName].length;
    const result = checkOut(...args);

    if (pool[queueName].length > ahead && hasPriority()) {
      const request = requestAt(pool[queueName], ahead);
      if (ahead === 0) moved.add(request);
      else setTimeout(() => moveToFront(pool[queueName], request), patienceMs).unref();
    }
    return result;
  });
}

/** Whether `servePriorityFirst` finds its target. */
export function hasWaitQueue(pool: object): boolean {
  return shapeOf(pool) !== undefined;
}

function shapeOf(pool: Partial<QueueingPool>): (typeof poolShapes)[number] | undefined {
  return poolShapes.find(([method, queueName]) => {
    const queue = pool[queueName] ?? {};
    return method in pool && 'splice' in queue && ('at' in queue || 'peekAt' in queue);
  });
}

/** The request goes behind those that were moved earlier, which later ones could otherwise starve. */
function moveToFront(queue: WaitQueue, request: object): void {
  let from = queue.length - 1;
  while (from >= 0 && requestAt(queue, from) !== request) from--;
  if (from < 0) {
    return;
  }

  let to = 0;
  while (to < from && moved.has(requestAt(queue, to))) to++;
  queue.splice(from, 1);
  queue.splice(to, 0, request);
  moved.add(request);
}

function requestAt(queue: WaitQueue, index: number): object {
  return queue.at?.(index) ?? queue.peekAt!(index);
}
