import type { Fault, Role, Signs } from '../contracts.ts';
import { lease, type Cell } from './cell.ts';
import type { View } from './operator.ts';
import type { Worker } from './worker.ts';

/** `drainTimeout`, `abortGrace` and the last try, in seconds. */
export const stopLimit = 30 + 5 + 2;
/** An expired lease, the maintenance turn that notices it, and a slow callback. */
export const recoveryLimit = 6 * lease;
/** MikroORM's default pool, the listener, and the connection on which the server is asked about silent ones. */
const maxConnections = 12;
/** One for the relay and one for the consumer, and for each the one that it replaces. */
const maxBrokerConnections = 4;
const maxFailuresPerMinute = 1200;
const maxLineLength = 64_000;
const signsOfExecutors: Signs = {
  takeover: /executors_lapsed/,
  leaseLost: /lease_lost/,
  blocked: /event_loop_blocked/,
  silence: /lease_lost/,
};

/** Progress: these items leave the state `pending`, with the processes that are there. */
export async function expectProgress(cell: Cell, ids: readonly string[], extraSeconds = 0): Promise<void> {
  const wanted = new Set(ids);
  let pending: string[] = [];

  await cell.until(
    () => `Progress: ${pending.length} of ${ids.length} items are still pending: ${pending.slice(0, 5).join(', ')}`,
    cell.role.latency + recoveryLimit + extraSeconds,
    async () => (pending = (await cell.itemsIn('pending')).filter(id => wanted.has(id))).length === 0,
    10,
  );
}

/** Visibility: a warning or an error names the cause. */
export async function expectLogged(cell: Cell, cause: RegExp, limit = cell.role.latency): Promise<void> {
  const isLogged = () => cell.log.some(({ text }) => cause.test(text));

  await cell.until(`Visibility: nothing in the log matches ${cause}`, limit, isLogged, 1);
}

/** Visibility: the log reports a fault of the process, in the role's words. */
export function expectSign(cell: Cell, sign: keyof Signs, limit?: number): Promise<void> {
  return expectLogged(cell, (cell.role.signs ?? signsOfExecutors)[sign], limit);
}

/** Visibility: while work is stuck, no view reports that all is well. */
export async function expectAlarm(cell: Cell, limit = 2 * lease, except: readonly View[] = []): Promise<void> {
  const patience = limit + (cell.role.alarmDelay ?? 0);
  let content: View[] = [];

  await cell.until(
    () => `Visibility: all is well according to ${content.join(', ')}`,
    patience,
    async () => (content = (await cell.operator.contentViews()).filter(view => !except.includes(view))).length === 0,
    Math.max(patience / 8, 1),
  );
}

/** Visibility, where the operator can't know yet: `health()` in the worker itself is not `ok`. */
export async function expectUnhealthy(cell: Cell, worker: Worker): Promise<void> {
  check('Visibility', (await isHealthy(cell, worker)) ? ['health() in the worker is ok'] : []);
}

/** Visibility: `health()` in the worker itself returns to `ok`. */
export async function expectHealthy(cell: Cell, worker: Worker): Promise<void> {
  await cell.until('Visibility: health() in the worker stays bad', 2 * lease, () => isHealthy(cell, worker), 10);
}

async function isHealthy(cell: Cell, worker: Worker): Promise<boolean> {
  worker.health = null;
  worker.send({ type: 'health' });
  await worker.advance(cell.now);
  await cell.until("Bounds: health() doesn't answer within its timeout", 6, () => worker.health !== null, 1);

  return worker.health === 'ok';
}

/** Bounds: `stop()` resolves within its limit. The process then ends. */
export async function expectStop(cell: Cell, worker: Worker): Promise<void> {
  const limit = cell.role.stopLimit ?? stopLimit;
  worker.send({ type: 'stop' });
  await worker.advance(cell.now);
  await cell.until("Bounds: stop() doesn't resolve within its limit", limit + 1, () => worker.isStopped, 1);
  await worker.kill();
}

/** What every cell checks after its fault has ended. */
export async function expectRecovery(cell: Cell, fault: Fault): Promise<void> {
  await cell.add(cell.role.itemsAfterFault ?? 2);
  await expectProgress(cell, [...(await cell.role.states(cell)).keys()], cell.role.recoveryDelay);

  if ((await cell.itemsIn('failed', 'interrupted')).length > 0) {
    // Failed jobs wait for an operator; they don't make the process unhealthy.
    await expectAlarm(cell, 0, ['health()']);
  }
  check('Safety', (await cell.role.replay?.(cell)) ?? []);
  await expectAllClear(cell);
  for (const worker of cell.running) await expectStop(cell, worker);

  check('Safety', [...(await lostItems(cell, fault)), ...(await cell.role.audit(cell))]);
  check(
    'Visibility',
    cell.workers.flatMap(worker => floods(worker, cell.now)),
  );
  check(
    'Bounds',
    cell.workers.flatMap(worker => excesses(worker, cell.role, fault)),
  );
}

/** An alarm that never ends would hide the next one. Only messages that were given up keep `health()` degraded. */
async function expectAllClear(cell: Cell): Promise<void> {
  const hasDeadLetters = (await cell.itemsIn('failed')).length > 0;
  const isAboutThem = (code: string) => ['messages_stopped', 'messages_dead_lettered', 'messages_held'].includes(code);
  let checks = {};
  const isOk = async () => {
    const health = await cell.jobs.health({ timeout: '2m' });
    checks = health.checks;
    return health.status === 'ok' || (hasDeadLetters && health.problems?.every(isAboutThem) === true);
  };

  await cell.until(() => `Visibility: health() stays bad: ${JSON.stringify(checks)}`, recoveryLimit, isOk, 30);
}

async function lostItems(cell: Cell, { mayInterrupt = false }: Fault): Promise<string[]> {
  const states = await cell.role.states(cell);

  return [...cell.items.keys()].flatMap(id => {
    const state = states.get(id);
    const isRight = state === 'done' || id.startsWith('bad-') || (state === 'interrupted' && mayInterrupt);
    return state === undefined ? [`${id} is lost`] : isRight ? [] : [`${id} is ${state}`];
  });
}

/** A few lines for each event and item, and two more for each minute. */
function floods({ log, bornAt }: Worker, now: number): string[] {
  const counts = new Map<string, number>();
  log.map(({ event, id }) => `${event} ${id ?? ''}`).forEach(key => counts.set(key, (counts.get(key) ?? 0) + 1));
  const limit = 10 + (now - bornAt) / 30_000;

  return [
    ...[...counts].filter(([, count]) => count > limit).map(([key, count]) => `${key} was logged ${count} times`),
    ...log
      .filter(({ length }) => length > maxLineLength)
      .map(({ event, length }) => `${event} has ${length} characters`),
  ];
}

function excesses({ usage, starts }: Worker, role: Role, fault: Fault): string[] {
  const cancelConnections = Math.max(role.cancelConnections ?? 0, fault.cancelConnections ?? 0);
  const { peakConnections, peakBrokerConnections, peakFailuresPerMinute } = usage;
  // Each start of a callback may fail a statement of its own; `maxAttempts` bounds those.
  const isStorm = peakFailuresPerMinute > maxFailuresPerMinute + starts.length;

  return [
    ...(peakConnections > maxConnections + cancelConnections
      ? [`${peakConnections} connections were open at once`]
      : []),
    ...(peakBrokerConnections > maxBrokerConnections
      ? [`${peakBrokerConnections} connections to the broker were open at once`]
      : []),
    ...(isStorm ? [`${peakFailuresPerMinute} statements failed in a minute`] : []),
  ];
}

export function check(invariant: 'Safety' | 'Progress' | 'Visibility' | 'Bounds', violations: readonly string[]): void {
  if (violations.length > 0) {
    throw new Error(`${invariant}: ${violations.slice(0, 10).join('; ')}`);
  }
}
