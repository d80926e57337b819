import { defineEntity, p, type EntitySchema } from '@mikro-orm/core';
import { CheckedStringType } from './checked-string-type.ts';
import { createIndex } from './create-index.ts';
import { column } from './column-types.ts';
import { refuseRemoval } from './refuse-removal.ts';

/** Something that an operator did. Read-only. Instants are microseconds since the Unix epoch, and absent values are null. */
class DurableJobAudit {
  /** A UUIDv7, in the order of time. */
  id!: string;
  /** When it was done, in microseconds since the Unix epoch. */
  at!: number;
  /** Who did it. */
  actor!: string;
  /** What it was. */
  action!: string;
  /** Lower-case hex SHA-256 of the scope; null for what belongs to none. */
  scopeHash!: string | null;
  /** The scope of the target, for people. */
  scope!: string | null;
  /** The id of a job, recurring job or message, or the name of a queue; null for a bulk call. */
  target!: string | null;
  /** What became of the target; null for a bulk call. */
  answer!: string | null;
  /** The id of the row of the bulk call that did this; null if it was done by itself. */
  callId!: string | null;
  /** What else was asked for, as JSON text. */
  details!: string | null;
}

export { DurableJobAudit as JobAudit };

export const jobAuditSchema: EntitySchema<DurableJobAudit> = defineEntity<DurableJobAudit>({
  class: DurableJobAudit,
  name: 'DurableJobAudit',
  tableName: 'durable_job_audit',
  readonly: true,
  hooks: { beforeDelete: [refuseRemoval] },
  properties: {
    id: column.string().fieldName('id').length(36).primary(),
    at: column.bigint().fieldName('at'),
    actor: column.string().fieldName('actor').length(255),
    action: p.type(CheckedStringType).$type<string>().fieldName('action').length(32),
    scopeHash: column.string().fieldName('scope_hash').length(64).nullable(),
    scope: column.text().fieldName('scope').nullable(),
    target: column.string().fieldName('target').length(255).nullable(),
    answer: column.string().fieldName('answer').length(32).nullable(),
    callId: column.string().fieldName('call_id').length(36).nullable(),
    details: column.text().fieldName('details').nullable(),
  },
  indexes: [
    // people: what was done to a job
    createIndex('durable_job_audit_target', '(scope_hash, target, id)'),
    // people: what a bulk call did
    createIndex('durable_job_audit_call', '(call_id, id) where call_id is not null'),
  ],
});
