import type { JobKey } from '../../core/basics/job-key.ts';
import type { AnyDefinition } from '../../core/job/definition.ts';
import type { SchemaInput } from '../../core/job/standard-schema.ts';
import type {
  SignalAnswer,
  SignalOptions,
  SignalSchema,
  StepName,
  StepSnapshot,
  WithSteps,
} from '../../core/job/steps.ts';
import { wantsPayload, type GetOptions } from '../jobs/find-jobs.ts';
import type { ControlStores, WithStores } from '../with-stores.ts';
import { listSteps } from './list-steps.ts';
import { checkedSignal, sendSignal } from './send-signal.ts';

/** Reads the steps of single jobs, and sends them signals. */
export interface StepControl {
  /**
   * Sends a job a signal, which its handler receives from `job.waitForSignal()`. A job accepts each name once, at any
   * time after it was enqueued, and a failed job keeps the signal for its retry. Only the result `sent` changes
   * anything, so it is safe to repeat the call. The job must have the definition's name; its version may differ.
   *
   * @param name a key of the definition's `signals`, with an optional suffix: `` `approved:${round}` ``
   * @param value validated and serialized like a result. If omitted, it is null
   * @throws InvalidOptionError before any SQL, for an undeclared signal or an invalid id, name or value; also if the job
   *   has 1,000 unread signals, or its values would exceed 8 MB
   */
  signal<Signals extends SignalOptions, Name extends StepName<keyof Signals & string>>(
    definition: AnyDefinition & WithSteps<string, Signals>,
    id: string,
    name: Name,
    ...value: SignalArgument<SchemaInput<SignalSchema<Signals, Name>>>
  ): Promise<SignalAnswer>;

  /**
   * Returns the job's steps and signals, oldest first; none if there is no such job. The members of its batches are
   * counted on each call.
   *
   * @param options.payload also returns each step's stored value, as `valueText`
   */
  steps(id: string, options?: GetOptions): Promise<StepSnapshot[]>;
}

type SignalArgument<Value> = null extends Value ? [value?: Value] : [value: Value];

export function stepControlOf(
  keyOf: (id: string) => JobKey,
  withStores: WithStores<Pick<ControlStores, 'jobs' | 'events'>>,
): StepControl {
  return {
    signal: (definition: AnyDefinition, id: string, name: string, value?: unknown) => {
      return withStores('signal()', async ({ jobs, events }) => {
        return sendSignal(jobs.steps, events, keyOf(id), checkedSignal(definition, name, value));
      });
    },
    steps: (id: string, options: GetOptions = {}) => {
      return withStores('steps()', async ({ jobs }) => listSteps(jobs.steps, keyOf(id), wantsPayload(options)));
    },
  };
}
