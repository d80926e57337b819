import type { JobKey } from '../basics/job-key.ts';
import { timedId } from '../basics/timed-id.ts';
import { dateOf, type Micros } from '../basics/clock.ts';
import type { AuditAction, AuditEntry, BulkCall, DoneBy } from '../contracts/audit-queries.ts';
import type { Resurrection } from '../contracts/operator-actions.ts';
import { listedName } from '../job/steps.ts';

/** The part of an audit entry that describes an action on one target. */
export type AuditNote = Pick<AuditEntry, 'action' | 'scope' | 'target' | 'answer' | 'details'>;

/** The options that any operator action may have. */
interface ActionOptions extends DoneBy, Pick<Resurrection, 'repair'> {
  readonly at?: Micros | undefined;
  readonly budget?: unknown;
  readonly onlyIf?: unknown;
}

/** Builds the audit note of a change. @param how the call's options; all but the payload go into `details` */
export function noteOf(
  action: AuditAction,
  { scope, id }: { readonly scope: string | null; readonly id: string },
  answer: string,
  how: object = {},
): AuditNote {
  const { actor: _, callId: __, budget: ___, onlyIf: ____, repair, at, ...others } = how as ActionOptions;
  const asked = Object.entries(others).filter(([, value]) => value !== undefined && value !== null);
  const details = {
    ...Object.fromEntries(asked),
    ...(at !== undefined && { at: dateOf(at).toISOString() }),
    ...(repair !== undefined && { repaired: true }),
  };

  return { action, scope, target: id, answer, details };
}

/** Completes a note to an audit entry: adds a time-ordered id, the time, the actor and the id of the bulk call. */
export function entryOf(actor: string, callId: string | null, note: AuditNote, at: Micros): AuditEntry {
  return Object.freeze({ id: timedId(at), at: dateOf(at), actor, ...note, callId });
}

/** Builds the audit note of a bulk call. Each job that the call changes gets its own note. */
export function noteOfCall({ action, scope, details }: BulkCall): AuditNote {
  return { action, scope, target: null, answer: null, details };
}

/** The value and the name's suffix may be personal data, so they aren't recorded. */
export function signalNote(job: JobKey, name: string): AuditNote {
  return noteOf('signal', job, 'sent', { signal: listedName(name) });
}
