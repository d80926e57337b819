import { defineEntity, p, type EntitySchema } from '@mikro-orm/core';
import { check, createIndex } from './constraints.ts';
import { CheckedStringType, column } from './column-types.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

export const idempotencyStates = ['in_progress', 'completed'] as const;
export type IdempotencyState = (typeof idempotencyStates)[number];

/**
 * An idempotency key of `job.once()`, with the attempt that holds it or the stored result. A row without an owner
 * records a submitted dashboard form. Read-only. Timestamps are microseconds since the Unix epoch, and absent values
 * are null.
 */
class DurableIdempotencyClaim {
  /** The primary key: lower-case hex SHA-256 of the scope and the key, which are encoded with their lengths. */
  keyHash!: string;
  /** The scope (namespace, such as a tenant) of the jobs that share the key. Rows are identified by `keyHash`. */
  scope!: string;
  /** The key that the handler passed to `job.once()`. */
  key!: string;
  /** Whether the callback of `job.once()` is in progress or its result is stored. */
  state!: IdempotencyState;
  /** The id of the job whose attempt holds the key or completed the work. */
  ownerJobId!: string;
  /** The fencing token of that attempt. Only that attempt can complete the claim. */
  ownerToken!: string;
  /** When another attempt may take over the key, even if its holder still runs; null once there is a result. */
  claimExpiresAt!: number | null;
  /** When the result expires; null while the work is in progress. */
  resultExpiresAt!: number | null;
  /** The result as a JSON string; null if there is none. */
  value!: string | null;
}

export { DurableIdempotencyClaim as IdempotencyClaim };

export const idempotencyClaimSchema: EntitySchema<DurableIdempotencyClaim> = defineEntity<DurableIdempotencyClaim>({
  ...namedClass(DurableIdempotencyClaim, 'DurableIdempotencyClaim'),
  tableName: 'durable_idempotency_claim',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    keyHash: column.string().fieldName('key_hash').length(64).primary(),
    scope: column.text().fieldName('scope'),
    key: column.string().fieldName('key').length(255),
    state: p.type(CheckedStringType).$type<IdempotencyState>().fieldName('state').length(16),
    ownerJobId: column.string().fieldName('owner_job_id').length(128),
    ownerToken: column.string().fieldName('owner_token').length(36),
    claimExpiresAt: column.bigint().fieldName('claim_expires_at').nullable(),
    resultExpiresAt: column.bigint().fieldName('result_expires_at').nullable(),
    value: column.text().fieldName('value').nullable(),
  },
  checks: [
    check('durable_idempotency_claim_state_check', isOneOf => isOneOf('state', idempotencyStates)),
    check('durable_idempotency_claim_progress_check', "(claim_expires_at is not null) = (state = 'in_progress')"),
    check('durable_idempotency_claim_result_check', "(result_expires_at is not null) = (state = 'completed')"),
    check('durable_idempotency_claim_value_check', "value is null or state = 'completed'"),
  ],
  indexes: [
    // Pruning: expired results and abandoned claims.
    createIndex('durable_idempotency_claim_results', '(result_expires_at) where result_expires_at is not null'),
    createIndex('durable_idempotency_claim_claims', '(claim_expires_at) where claim_expires_at is not null'),
  ],
});
