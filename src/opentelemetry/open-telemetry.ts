import { InvalidOptionError, type Telemetry } from '../index.ts';
import { Instrumentation } from './instrumentation.ts';

/** The options of `openTelemetry()`. */
export interface OpenTelemetryOptions {
  /**
   * Whether an attempt continues the trace of the code that enqueued its job. Otherwise each attempt starts a new trace
   * with a link to that span, so that traces don't grow without bound.
   * @default false
   */
  readonly continueTrace?: boolean;
  /**
   * Whether the active baggage is stored with jobs and messages, and is active again in their handlers and consumers.
   * @default true
   */
  readonly baggage?: boolean;
}

/**
 * Creates OpenTelemetry spans and metrics: `new Jobs({ orm, telemetry: openTelemetry() })`. They go to the SDK that
 * your application registers; without one, nothing is recorded.
 *
 * @throws InvalidOptionError for an unknown or invalid option
 */
export function openTelemetry(options: OpenTelemetryOptions = {}): Telemetry {
  const { continueTrace = false, baggage = true, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    throw new InvalidOptionError(unknown, 'be omitted (the options are `continueTrace` and `baggage`)', undefined);
  }
  if (typeof continueTrace !== 'boolean') {
    throw new InvalidOptionError('continueTrace', 'be true or false', continueTrace);
  }
  if (typeof baggage !== 'boolean') {
    throw new InvalidOptionError('baggage', 'be true or false', baggage);
  }

  return jobs => new Instrumentation(jobs, continueTrace, baggage);
}
