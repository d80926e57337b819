import type { Duration } from '../../basics/duration.ts';
import type { AnyDefinition } from '../definition.ts';
import type { Keep } from '../keep.ts';
import type { LimitOptions } from '../limit.ts';
import type { RetryPolicy } from '../retry-policy.ts';
import type { OnInterrupt } from '../states.ts';

/** The options of `defineJob`. */
export interface DefinitionOptions<Name extends string, Input = never, Output = unknown> {
  /** 1 to 255 characters, for example `'invoice.send'`. Stored with every job, so keep it when you rename code. */
  readonly name: Name;
  /** Stored with every job. Each version has its own handler. @default '1' */
  readonly version?: string;
  /** The queue of its jobs; 1 to 255 characters. @default 'default' */
  readonly queue?: string;
  /** Jobs with a higher priority start first; a 32-bit integer. @default 0 */
  readonly priority?: number;
  /** The maximum number of attempts, including the first; 1 to 1,000,000. @default 10 */
  readonly maxAttempts?: number;
  /**
   * The backoff between attempts.
   * @default exponential: 2 s, factor 2, at most 10 min, jitter 0.2; `false` never retries
   */
  readonly retry?: RetryPolicy | false;
  /** How long one attempt may run before its signal is aborted and it fails with reason `timeout`. @default no limit */
  readonly timeout?: Duration;
  /**
   * What happens when a crash or a shutdown interrupts an attempt. `'hold'`: the job becomes `interrupted` and waits
   * for an operator. `'requeue'`: it runs again, which suits idempotent handlers.
   * @default 'hold'; with `steps` or `signals`, 'requeue'
   */
  readonly onInterrupt?: OnInterrupt;
  /**
   * What is kept of a job that succeeds on its first attempt without a result: `'everything'`, `'job'` (no attempt row)
   * or `'nothing'`. A job with an explicit `id` is kept unless its own submission says `'nothing'`, because a deleted
   * job no longer deduplicates that id. A job with `steps` or `signals` always keeps everything.
   * @default 'everything'
   */
  readonly keep?: Keep;
  /**
   * A job to enqueue when this one becomes `failed` or `interrupted`, in the same commit and with the same payload. Its
   * handler finds the cause in `job.failure`. It can't have an `onFailure` itself.
   * @default none
   */
  readonly onFailure?: AnyDefinition & { readonly create: (payload: Input) => unknown };
  /**
   * Concurrency, rate and order for each key, such as a customer, across all processes.
   * @default none
   */
  readonly limit?: LimitOptions<Output>;
}

/** The options of `defineJob` that give a handler the step methods. */
export interface StepOptions<Steps, Signals> {
  /**
   * The names of the handler's steps, iterations, sleeps and batches: 1 to 128 printable ASCII characters without
   * spaces or `:`. Keep the name of a removed step listed: a job with a stored step that isn't listed doesn't run.
   * @default none
   */
  readonly steps?: Steps;
  /**
   * The signals that a job can receive, each with a schema for its value, or `true` for any JSON. Their names follow
   * the rule for `steps`, and must differ from those.
   * @default none
   */
  readonly signals?: Signals;
}
