import { errorKind } from '../../../core/input/error-kind.ts';
import {
  auditActions,
  type AuditAction,
  type AuditEntry,
  type AuditFilter,
  type AuditPage,
  type JobKey,
  type JobSnapshot,
} from '../../../index.ts';
import type { MessagePageOptions } from '../../message-lists.ts';
import { mask } from '../../../core/redaction/quoted-values.ts';
import { masksOf, plainMask, type JobMask } from './job-mask.ts';
import { shownMetadata } from './job-values.ts';
import { asShown, type Reader, type Shown, type Source } from './reader.ts';

export type ShownAuditEntry = Shown<AuditEntry>;

export interface ShownAuditPage extends AuditPage {
  readonly entries: readonly ShownAuditEntry[];
}

/** The actions whose target is a limit key. */
const keyActions: readonly AuditAction[] = ['pause_key', 'resume_key', 'limit_key'];

export async function auditPage(source: Source, filter: AuditFilter, page?: MessagePageOptions) {
  const { reader } = source;
  // Finding an entry by its key would confirm the key.
  const actions = (filter.actions ?? auditActions).filter(action => !keyActions.includes(action));
  const allowed = reader.mayReadPayloads || filter.targets === undefined ? filter : { ...filter, actions };
  const { entries, next, searchedTo } = await source.for(filter.scope ?? null).admin.audit(allowed, page);

  const plain = plainMask(reader);
  const quoting = entries.filter(({ details }) => 'reason' in details || 'redo' in details);
  const maskFor = await masksOf(source, quoting.flatMap(jobOf), plain);
  const shown = entries.map(entry => shownEntry(reader, entry, jobOf(entry).map(maskFor)[0] ?? plain));

  return { entries: shown, next, searchedTo } satisfies ShownAuditPage;
}

function jobOf({ scope, target }: AuditEntry): JobKey[] {
  return scope === null || target === null ? [] : [{ scope, id: target }];
}

/** @param how the mask of the entry's job */
export function shownEntry(reader: Reader, entry: AuditEntry, how: JobMask): ShownAuditEntry {
  const { action, target } = entry;

  return asShown({
    id: entry.id,
    at: entry.at,
    actor: entry.actor,
    action,
    scope: entry.scope,
    target: target !== null && keyActions.includes(action) ? how.text(target) : target,
    answer: entry.answer,
    callId: entry.callId,
    details: shownFields(entry.details, action.endsWith('_message') ? messageMask(reader) : how),
  });
}

function messageMask(reader: Reader): JobMask {
  return plainMask({ ...reader, mayReadPayloads: reader.mayReadMessages });
}

/** The fields of details and filters whose strings are ids, names, states or times. */
const plainFields: ReadonlySet<string> = new Set([
  'scope', 'ids', 'idPrefix', 'names', 'queue', 'queues', 'states', 'reasons', 'recurringId', 'batchOf', 'copyId', 'textIn',
  'consumer', 'consumers', 'source', 'sources', 'destination', 'destinations',
  'at', 'from', 'before', 'createdFrom', 'createdBefore', 'finishedFrom', 'finishedBefore', 'dueAfter',
]); // prettier-ignore

function shownFields(fields: object, how: JobMask): Record<string, unknown> {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, shownField(name, value, how)]));
}

function shownField(name: string, value: unknown, how: JobMask): unknown {
  if (Array.isArray(value)) {
    return value.map(item => shownField(name, item, how));
  }
  if (typeof value === 'object' && value !== null) {
    if (name !== 'metadata') return shownFields(value, how);
    return how.isRestricted ? mask : shownMetadata(value as JobSnapshot['metadata'], how);
  }
  if (typeof value !== 'string' || plainFields.has(name)) {
    return value;
  }
  // A group's error is stored as `TypeError (EPIPE)`, but version 1.6 stored its unmasked first line.
  if (name === 'error') {
    return errorKind(value.replace(/^\w+(?= \(|$)/, '$&: ')).text;
  }
  // A group's id holds a hash of an error, and a message's key may repeat a secret of its content.
  if (name === 'group' || name === 'keys') {
    return mask;
  }

  return name === 'redo' || name === 'signal' ? how.stepName(value) : how.text(value);
}
