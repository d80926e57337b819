import type { JobKey } from '../../core/basics/job-key.ts';
import type { Store } from '../../core/contracts/store.ts';
import { currentPayload } from '../../core/job/conversions.ts';
import { hasResult, type AnyDefinition, type JobResult, type Payload } from '../../core/job/definition.ts';
import type { JobDetails, JobSnapshot } from '../../core/job/snapshot.ts';
import { isOfDefinition, parsedResult } from '../../core/job/result.ts';

/** A job snapshot with the parsed payload and result of its definition. */
export interface TypedJob<D extends AnyDefinition> extends JobSnapshot {
  /** The payload as the handler receives it: an operator's replacement if there is one, otherwise the submitted one. */
  readonly payload: Payload<D>;
  /** The JSON string from which `payload` was parsed. */
  readonly payloadText: string;
  /** The stored result; undefined if the job has none. */
  readonly result: JobResult<D> | undefined;
}

/** Implements `get(definition, id)`. */
export async function getTypedJob(store: Store, definition: AnyDefinition, key: JobKey): Promise<unknown> {
  const details = await store.details(key);
  if (details === null || !isOfDefinition(details, definition)) {
    return null;
  }

  const payloadText = currentPayload(definition, { ...details, payload: details.repairedPayload ?? details.payload });
  const result =
    details.result !== undefined && hasResult(definition)
      ? parsedResult(definition, key, { ...details, result: details.result })
      : undefined;

  return Object.freeze({
    ...snapshotOf(details),
    payload: definition.parse(payloadText) as unknown,
    payloadText,
    result,
  });
}

export function snapshotOf(details: JobDetails): JobSnapshot {
  const fields = Object.entries(details).filter(([field]) => !(field in detailFields));
  return Object.freeze(Object.fromEntries(fields)) as JobSnapshot;
}

/** The fields that `JobDetails` adds to a snapshot. It is a record so that the compiler reports a missing one. */
const detailFields: Readonly<Record<Exclude<keyof JobDetails, keyof JobSnapshot>, true>> = {
  payload: true,
  repairedPayload: true,
  result: true,
  trace: true,
  timeoutMs: true,
  retryUntil: true,
  executorId: true,
  keep: true,
  failure: true,
  copyOf: true,
};
