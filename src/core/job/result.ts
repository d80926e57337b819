import { describeKey, InvalidOptionError, JobsError } from '../basics/errors.ts';
import { ResultInvalidError } from '../basics/handler-errors.ts';
import type { JobKey } from '../basics/job-key.ts';
import { asExact } from '../input/parse-json.ts';
import type { KeylessEntity } from './missing-id.ts';
import { isReadBy, type DefinitionKey } from './conversions.ts';
import { parsePayload } from './payload.ts';
import { isStandardSchema, type StandardSchema } from './standard-schema.ts';
import type { JobState } from './states.ts';
import { brokenRule, prepareValue } from './stored-value.ts';

/** The `result` option of a definition: a schema, or `true` for any JSON. */
export type ResultOption = StandardSchema | true;

export function checkedResultOption(option: string, value: unknown): ResultOption {
  if (value !== true && !isStandardSchema(value)) {
    throw new InvalidOptionError(option, 'be `true` or a Standard Schema (zod, valibot, arktype…)', value);
  }

  return value;
}

/** A job's result, with the fields that explain a missing one. */
export interface StoredResult {
  readonly id: string;
  readonly name: string;
  readonly version: string;
  readonly state: JobState;
  /** The JSON string; null if the job has no result. */
  readonly result: string | null;
}

/** The job has no result to return: it hasn't succeeded, doesn't exist, has another definition, or stored none. */
export class NoResultError extends JobsError {
  readonly code = 'NO_RESULT';
  readonly key: JobKey;
  /** The job's state; null if there is no such job. */
  readonly state: JobState | null;

  constructor(key: JobKey, state: JobState | null, why: string, options?: ErrorOptions) {
    super(`Job ${describeKey(key)} has no result: ${why}.`, options);
    this.key = key;
    this.state = state;
  }
}

interface ResultDefinition {
  readonly name: string;
  readonly version: string;
  readonly result: ResultOption;
}

/** Serializes and validates a handler's return value without the fields that its schema drops. @throws ResultInvalidError */
export function resultText(value: unknown, option: ResultOption): string {
  if (value === undefined) {
    throw new ResultInvalidError(
      'The definition has `result`, but the handler returned undefined. Return the result, or null for an empty one.',
    );
  }

  try {
    return prepareValue(value, 'result', schemaOf(option)).text;
  } catch (error) {
    throw new ResultInvalidError(`Invalid result: ${brokenRule(error, 'result')}.`, { cause: (error as Error).cause });
  }
}

/**
 * Call it before a transaction's flush, which generates the ids. The result is stored after it, and is validated then.
 *
 * @throws ResultInvalidError if it has an id that isn't generated yet
 */
export function refuseMissingIdIn(value: unknown, option: ResultOption, keyless: KeylessEntity): void {
  if (keyless('id') === undefined) return;

  let isMissing = false;
  const noting: KeylessEntity = field => {
    const entity = keyless(field);
    isMissing ||= entity !== undefined;
    return entity;
  };
  try {
    prepareValue(value, 'result', schemaOf(option), { keyless: noting });
  } catch (error) {
    if (isMissing) throw new ResultInvalidError(`Invalid result: ${brokenRule(error, 'result')}.`);
  }
}

/** Returns the result of a job that has succeeded, as the definition's schema outputs it. @throws NoResultError */
export function parsedResult(definition: ResultDefinition, key: JobKey, job: StoredResult | undefined): unknown {
  if (job === undefined) {
    throw new NoResultError(key, null, 'it does not exist');
  }

  const { name, version, state, result } = job;
  if (!isOfDefinition(job, definition)) {
    throw new NoResultError(key, state, `it is a ${name}@${version}, not a ${definition.name}@${definition.version}`);
  }
  if (state !== 'succeeded') {
    throw new NoResultError(key, state, `its state is ${state}`);
  }
  if (result === null) {
    throw new NoResultError(key, state, 'it succeeded without storing one, for example through `markSucceeded()`');
  }

  try {
    return parsePayload(asExact(result), schemaOf(definition.result));
  } catch (error) {
    const why = (error as Error).message.replace('The stored payload', 'the stored one').replace(/\.$/, '');
    throw new NoResultError(key, state, why, { cause: (error as Error).cause });
  }
}

export function isOfDefinition(job: DefinitionKey, definition: DefinitionKey): boolean {
  return isReadBy(definition, job);
}

export function schemaOf(option: ResultOption): StandardSchema | undefined {
  return option === true ? undefined : option;
}
