import { storableBaggage } from '../basics/baggage.ts';
import { InvalidOptionError } from '../basics/errors.ts';
import type { Logger } from '../basics/logger.ts';
import { withField, type Submission } from './submission.ts';
import { traceContextOf, type TraceContext } from './trace-context.ts';

/** Returns the current trace context, for example OpenTelemetry's active one; undefined if there is none. */
export type TraceHook = () => TraceContext | undefined;

interface MessageTrace {
  readonly traceParent?: string | null;
  readonly traceState?: string | null;
  readonly baggage?: string | null;
}

interface HasBaggage {
  baggage?(): string | undefined;
}

/**
 * Adds the current trace context, which a `TraceHook` returns, to submissions. If the hook throws, the job is enqueued
 * without a context, and the first such error is logged.
 */
export class Tracing {
  readonly #hook: TraceHook | undefined;
  readonly #logger: Logger;
  readonly #telemetry: HasBaggage | undefined;
  #hasFailed = false;
  #hasTruncated = false;

  /** @throws InvalidOptionError */
  constructor(hook: TraceHook | undefined, logger: Logger, telemetry?: HasBaggage) {
    if (hook !== undefined && typeof hook !== 'function') {
      throw new InvalidOptionError('trace', 'be a function that returns a trace context', hook);
    }

    this.#hook = hook;
    this.#logger = logger;
    this.#telemetry = telemetry;
  }

  /** Adds the current trace context to the submissions that have none of their own. */
  applied(submissions: readonly Submission[]): readonly Submission[] {
    const isWanted = this.#hook !== undefined && submissions.some(submission => submission.trace === null);
    const trace = isWanted ? this.#current().trace : null;

    return trace === null
      ? submissions
      : submissions.map(submission => (submission.trace === null ? withField(submission, 'trace', trace) : submission));
  }

  /** Like `applied`, for the options of an outgoing message, which carries baggage even outside a trace. */
  appliedTo<O extends MessageTrace>(options?: O): O | undefined {
    if (options?.traceParent !== undefined) {
      return options;
    }

    const { trace, baggage: current } = this.#current();
    const baggage = options?.baggage === undefined ? current : options.baggage;
    return trace === null && current === null ? options : { ...(options as O), ...trace, baggage };
  }

  #current(): { readonly trace: TraceContext | null; readonly baggage: string | null } {
    try {
      const given = this.#hook?.();
      const trace = traceContextOf(given);
      const baggage = this.#storable(given?.baggage ?? this.#telemetry?.baggage?.(), trace?.traceState ?? null);
      return { trace: trace === null || baggage === null ? trace : Object.freeze({ ...trace, baggage }), baggage };
    } catch (error) {
      if (!this.#hasFailed) {
        this.#hasFailed = true;
        this.#logger.error(
          { event: 'trace_failed', error },
          'the `trace` option threw; jobs are added without a trace context',
        );
      }
      return { trace: null, baggage: null };
    }
  }

  #storable(header: string | undefined, traceState: string | null): string | null {
    const baggage = storableBaggage(header, traceState);
    if (!this.#hasTruncated && header && header.split(',').length > (baggage?.split(',').length ?? 0)) {
      this.#hasTruncated = true;
      this.#logger.warn(
        { event: 'baggage_truncated' },
        'baggage entries were dropped: they are invalid, or exceed 497 characters together with `tracestate`',
      );
    }

    return baggage;
  }
}
