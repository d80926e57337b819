import type { AnyDefinition } from '../core/job/definition.ts';
import type { JobSnapshot } from '../core/job/snapshot.ts';
import type { StagedText } from '../core/contracts/test-bench.ts';

/** A stored job, with the payload that a handler would get. */
export interface StagedJob<P> extends JobSnapshot {
  readonly payload: P;
  /** The stored JSON string. */
  readonly payloadText: string;
}

/** @throws PayloadInvalidError when a stored payload doesn't fit the definition's schema */
export function stagedJob({ job, payload }: StagedText, definition: AnyDefinition | undefined): StagedJob<unknown> {
  const parsed: unknown = definition === undefined ? JSON.parse(payload) : definition.parse(payload);

  return Object.freeze({ ...job, payload: parsed, payloadText: payload });
}
