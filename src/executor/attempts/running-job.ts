import type { RunningJob } from '../../core/attempts/handler.ts';
import type { Logger } from '../../core/basics/logger.ts';
import type { LazyEm } from '../../core/contracts/executor-environment.ts';
import { dateOf } from '../../core/basics/clock.ts';
import { attemptFields } from '../../core/events/events.ts';
import type { AttemptSteps } from '../steps/attempt-steps.ts';
import type { Completion } from './completion.ts';
import type { Once } from './once.ts';
import type { RunningAttempt } from './running-attempt.ts';

type HandlerMethod = 'progress' | 'transactional' | 'once' | 'resultOf';

interface JobParts<P, Em> {
  readonly run: RunningAttempt;
  readonly payload: P;
  readonly lazy: LazyEm<Em>;
  readonly completion: Completion<Em>;
  /** Returns this attempt's implementation of `job.once()`, which is created on the first call. */
  readonly once: () => Once<Em>;
  readonly resultOf: RunningJob<P, Em>['resultOf'];
  readonly steps: AttemptSteps | null;
  readonly logger: Logger;
}

type Lazy = 'signal' | 'em';

const source = Symbol('source');

interface Sourced {
  readonly [source]: () => Pick<JobParts<unknown, unknown>, 'run' | 'lazy'>;
}

// Getters shared by all jobs. An object literal would create new ones per job, which V8 retains, together with the
// attempt, until a full garbage collection.
const signalProperty = {
  enumerable: true,
  get(this: Sourced) {
    const { run } = this[source]();
    run.isSignalUsed = true;
    return run.signal;
  },
};
const emProperty = {
  enumerable: true,
  get(this: Sourced) {
    return this[source]().lazy.em;
  },
};

/** Creates the `job` argument of a handler: a plain, frozen object whose functions can be destructured. */
export function runningJob<P, Em>(parts: JobParts<P, Em>): RunningJob<P, Em> {
  const { run, lazy, completion, once, resultOf, steps, logger } = parts;
  const methods: Pick<RunningJob<P, Em>, HandlerMethod> = {
    progress: progressOf(run, logger),
    transactional: <T>(work: (em: Em) => Promise<T>) => completion.transactional(lazy.em, work),
    once: (key, options, work) => once().once(key, options, work),
    resultOf,
  };
  if (steps !== null) {
    Object.assign(
      methods,
      steps.methods(lazy, (work, beforeSettle) => completion.transactional(lazy.em, work, beforeSettle)),
    );
  }

  return Object.freeze(withGetters(Object.assign(fieldsOf(parts), methods), parts));
}

/** Creates the `job` argument of middleware, which lacks the methods. */
export function middlewareJob<P, Em>(parts: JobParts<P, Em>): Omit<RunningJob<P, Em>, HandlerMethod> {
  return Object.freeze(withGetters(fieldsOf(parts), parts));
}

function fieldsOf<P, Em>({
  run: { attempt },
  payload,
}: JobParts<P, Em>): Omit<RunningJob<P, Em>, HandlerMethod | Lazy> {
  return {
    scope: attempt.scope,
    id: attempt.id,
    payload,
    payloadText: attempt.payload,
    name: attempt.name,
    version: attempt.version,
    queue: attempt.queue,
    attempt: attempt.attempt,
    maxAttempts: attempt.attemptLimit,
    scheduledFor: dateOf(attempt.scheduledFor),
    metadata: attempt.metadata,
    trace: attempt.trace,
    failure: attempt.failure ?? null,
  };
}

/** Defines the getters as own properties, so that `{ ...job }` copies them. */
function withGetters<Job, P, Em>(job: Job, parts: JobParts<P, Em>): Job & Pick<RunningJob<P, Em>, Lazy> {
  // Wrapped in a function, so that inspecting a job with `showHidden` doesn't reveal its fencing token.
  Object.defineProperty(job, source, { value: () => parts });
  Object.defineProperty(job, 'signal', signalProperty);
  Object.defineProperty(job, 'em', emProperty);

  return job as Job & Pick<RunningJob<P, Em>, Lazy>;
}

function progressOf(run: RunningAttempt, logger: Logger): RunningJob<unknown, unknown>['progress'] {
  let isLate = false;

  return (percent, message) => {
    if (!run.isOver) {
      run.progress.report(percent, message);
    } else if (!isLate) {
      isLate = true;
      logger.warn(
        { event: 'late_progress', ...attemptFields(run.attempt) },
        'ignored progress reported after the attempt had ended, and will ignore further reports',
      );
    }
  };
}
