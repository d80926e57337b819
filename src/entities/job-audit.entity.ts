import { defineEntity, p, type EntitySchema } from '@mikro-orm/core';
import { CheckedStringType, column } from './column-types.ts';
import { createIndex } from './constraints.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/**
 * An audit log entry for an operator action. Read-only. Timestamps are microseconds since the Unix epoch, and absent
 * values are null.
 */
class DurableJobAudit {
  /** A time-ordered UUIDv7. */
  id!: string;
  /** The time of the action, in microseconds since the Unix epoch. */
  at!: number;
  /** Who performed the action: the `actor` option of the call. */
  actor!: string;
  /** The name of the action, such as `cancel` or `pause_queue`. */
  action!: string;
  /** Lower-case hex SHA-256 of the scope; null if the target has no scope. */
  scopeHash!: string | null;
  /** The scope (namespace, such as a tenant) of the target, in readable form. */
  scope!: string | null;
  /**
   * The id of a job, recurring job or message, or the name of a queue. Null for a bulk call (one that acts on many
   * jobs), whose jobs have entries of their own.
   */
  target!: string | null;
  /** The result of the action for the target, such as `queued`; null for a bulk call. */
  answer!: string | null;
  /** If a bulk call made this change, the `id` of that call's own entry; null for a single call. */
  callId!: string | null;
  /** The other arguments of the call, such as a filter or a cancel reason, as a JSON string. */
  details!: string | null;
}

export { DurableJobAudit as JobAudit };

export const jobAuditSchema: EntitySchema<DurableJobAudit> = defineEntity<DurableJobAudit>({
  ...namedClass(DurableJobAudit, 'DurableJobAudit'),
  tableName: 'durable_job_audit',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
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
    // Admin API: the entries of one target.
    createIndex('durable_job_audit_target', '(scope_hash, target, id)'),
    // Admin API: the entries of one bulk call.
    createIndex('durable_job_audit_call', '(call_id, id) where call_id is not null'),
  ],
});
