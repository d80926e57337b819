import type { JobKey } from '../../core/basics/job-key.ts';
import { byteLength, isStorable } from '../../core/basics/text.ts';
import { earliestInstant, latestInstant } from '../../core/basics/time.ts';
import type { NotifiedLane } from '../../core/contracts/due-lane.ts';
import type { Hint } from '../../core/contracts/store-hint.ts';
import { mergedLanes } from '../../core/stores/due-lanes.ts';
import { dueHint } from '../../core/stores/notification-channel.ts';

/**
 * The NOTIFY payload. `from` lets the sender ignore its own notifications. The other fields say what happened: jobs are
 * `due`, `recurring` jobs changed, a queue with a concurrency limit has `room`, an outbox `message` can be sent, or
 * running jobs got a `cancel` request.
 */
interface Notification {
  readonly from: string;
  readonly due?: true;
  /** The lanes of all jobs that `due` announces. Without it they may be anywhere. Versions before 1.0 ignore it. */
  readonly lanes?: readonly NotifiedLane[] | undefined;
  readonly recurring?: true;
  readonly room?: true;
  readonly message?: true;
  readonly cancel: readonly JobKey[];
}

const flags = ['recurring', 'room', 'message'] as const;
/** NOTIFY takes up to 8,000 bytes. */
const maxPayloadBytes = 7900;
const maxInt32 = 2_147_483_647;

/**
 * Combines hints into one NOTIFY payload. If it is too long, the lanes are dropped, so executors poll. If it still is,
 * so are the cancel requests: a job's executor learns of them when it next renews its lease.
 */
export function payloadOf(sender: string, hints: readonly Hint[]): string {
  const due = hints.filter(hint => hint.kind === 'due');
  const withoutLanes: Notification = {
    from: sender,
    cancel: hints.flatMap(hint => (hint.kind === 'cancel' ? [hint.key] : [])),
    ...(due.length > 0 && { due: true }),
    ...Object.fromEntries(flags.filter(flag => hints.some(({ kind }) => kind === flag)).map(flag => [flag, true])),
  };
  const areLanesKnown = due.length > 0 && due.every(({ lanes }) => lanes !== undefined);
  const lanes = areLanesKnown ? mergedLanes(due.flatMap(hint => hint.lanes!)) : undefined;

  return (
    ifFitting({ ...withoutLanes, lanes }) ?? ifFitting(withoutLanes) ?? JSON.stringify({ ...withoutLanes, cancel: [] })
  );
}

/**
 * The hints in a NOTIFY payload, or none if `receiver` has sent it. Never throws and ignores what is malformed, because
 * any database user can send a NOTIFY.
 */
export function hintsOf(payload: string | undefined, receiver: string): Hint[] {
  const fields = fieldsOf(parsed(payload));
  if (fields.from === receiver) {
    return [];
  }

  const cancelled = Array.isArray(fields.cancel) ? fields.cancel.filter(isKey) : [];
  return [
    ...(fields.due ? [dueHint(lanesOf(fields.lanes) ?? 'anywhere')] : []),
    ...flags.filter(flag => fields[flag]).map(kind => ({ kind })),
    ...cancelled.map(key => ({ kind: 'cancel' as const, key })),
  ];
}

function ifFitting(notification: Notification): string | null {
  const payload = JSON.stringify(notification);
  return byteLength(payload) <= maxPayloadBytes ? payload : null;
}

function parsed(payload: string | undefined): unknown {
  try {
    return JSON.parse(payload ?? '{}');
  } catch {
    return null;
  }
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return (value ?? {}) as Record<string, unknown>;
}

/** Null unless every lane is valid: a claim sends them to the database, and a skipped lane's jobs would wait. */
function lanesOf(given: unknown): NotifiedLane[] | null {
  const lanes = Array.isArray(given) ? given.map(laneOf) : [];
  return lanes.length > 0 && lanes.every(lane => lane !== null) ? lanes : null;
}

/** Copies only the known fields. */
function laneOf(given: unknown): NotifiedLane | null {
  const { queue, name, version, priority, count, since, until } = fieldsOf(given);
  const isValid =
    isName(queue) &&
    isName(name) &&
    isName(version) &&
    isInteger(priority, -maxInt32, maxInt32) &&
    isInteger(count, 1, maxInt32) &&
    isInteger(since, earliestInstant, latestInstant) &&
    isInteger(until, since, latestInstant);

  return isValid ? { queue, name, version, priority, count, since, until } : null;
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && value.length > 0 && value.length <= 255 && isStorable(value);
}

function isInteger(value: unknown, min: number, max: number): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max;
}

function isKey(key: unknown): key is JobKey {
  const { scope, id } = fieldsOf(key);
  return typeof scope === 'string' && typeof id === 'string';
}
