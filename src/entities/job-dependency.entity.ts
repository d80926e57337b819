import { defineEntity, p, type EntitySchema, type PrimaryKeyProp } from '@mikro-orm/core';
import { CheckedStringType, column } from './column-types.ts';
import { createIndex } from './constraints.ts';
import { namedClass, throwOnRemoval } from './read-only-entity.ts';

/** A job's dependency on a parent: another job of the same scope that must succeed first. Read-only. */
class DurableJobDependency {
  declare [PrimaryKeyProp]?: ['scopeHash', 'jobId', 'parentId'];

  /** First part of both jobs' keys: the SHA-256 of their scope (the namespace of job ids, such as a tenant). */
  scopeHash!: string;
  /** The id of the job that waits (the child). */
  jobId!: string;
  /** The id of the job that it waits for (the parent). */
  parentId!: string;
}

export { DurableJobDependency as JobDependency };

/**
 * Rows are inserted with the child job, deleted with it or with a succeeded parent, and never updated. No CHECK
 * constraints: every column is in the key.
 */
export const jobDependencySchema: EntitySchema<DurableJobDependency> = defineEntity<DurableJobDependency>({
  ...namedClass(DurableJobDependency, 'DurableJobDependency'),
  tableName: 'durable_job_dependency',
  readonly: true,
  hooks: { beforeDelete: [throwOnRemoval] },
  properties: {
    scopeHash: p.type(CheckedStringType).$type<string>().fieldName('scope_hash').length(64).primary(),
    jobId: column.string().fieldName('job_id').length(128).primary(),
    parentId: column.string().fieldName('parent_id').length(128).primary(),
  },
  indexes: [
    // A parent's children, to queue or cancel them when it finishes, and for pruning. Without `job_id` in this index,
    // SQLite uses the primary key and scans the scope.
    createIndex('durable_job_dependency_resolve', '(scope_hash, parent_id, job_id)'),
  ],
});
