import { permanentRefusal } from '../../core/basics/handler-errors.ts';
import { handlerScope } from '../../core/job/job-scope.ts';
import type { Control, JobsById, TransactionControl } from '../control.ts';
import type { JobControl } from './job-control.ts';

/** The methods that name no scope. It is a record so that the compiler reports a missing one. */
const methods: Readonly<Record<keyof JobsById, true>> = {
  get: true,
  listByKey: true,
  attempts: true,
  logs: true,
  cancel: true,
  cancelBySubject: true,
  retry: true,
  resurrect: true,
  markSucceeded: true,
  repair: true,
  reschedule: true,
  runNow: true,
  runAgain: true,
  signal: true,
  steps: true,
  timeline: true,
  sendSignal: true,
  cancelWorkflow: true,
  whyWaiting: true,
  family: true,
  wait: true,
  watch: true,
};

class DelegatingMethods {}

for (const name of Object.keys(methods) as Array<keyof JobsById>) {
  Object.defineProperty(DelegatingMethods.prototype, name, {
    configurable: true,
    writable: true,
    value(this: { scope(scope: string): Control }, ...given: readonly unknown[]) {
      return callWithoutScope(scope => this.scope(scope), name, given);
    },
  });
}

/** A base class that adds the single-job methods to a class with `scope()`, for applications without scopes. */
export const WithoutScope = DelegatingMethods as new () => JobsById;

/** `jobs.in(em)`. @param track makes the transaction's commit wait for a call that has several statements */
export function withoutScopeIn(
  controlOf: (scope: string) => TransactionControl,
  track: (call: () => Promise<unknown>) => Promise<unknown>,
): TransactionControl {
  const control = controlOf('');
  if (!handlerScope.get()) return control;

  const calls = Object.keys(methods)
    .filter(name => name in control)
    .map(name => [name, (...given: unknown[]) => track(async () => callWithoutScope(controlOf, name, given))]);

  return Object.freeze({ ...control, ...(Object.fromEntries(calls) as object) });
}

/** A UUIDv7, or the id of a subscriber's job: its message's id and its name, or the hash of both. */
const generatedId = /^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[\da-f]{4}-[\da-f]{12}(:|$)|^[\da-f]{64}$/;

/**
 * Calls a method in the scope `''`. In a tenant's handler, a job that names no scope gets the tenant's, so a generated
 * id is looked up there too. A job with its own id or a `dedupe` key always names its scope.
 */
function callWithoutScope(controlOf: (scope: string) => JobControl, name: string, given: readonly unknown[]): unknown {
  const callIn = (scope: string) => (Reflect.get(controlOf(scope), name) as (...given: unknown[]) => unknown)(...given);
  const tenant = handlerScope.get();
  if (!tenant) return callIn('');
  if (name === 'cancelBySubject') return Promise.reject(permanentRefusal(subjectWithoutScope));

  const id = given.find(each => typeof each === 'string') ?? '';
  if (name === 'listByKey' || !generatedId.test(id)) return callIn('');

  const call = async () => callIn((await controlOf('').get(id)) === null ? tenant : '');
  return name === 'watch' ? yieldAll(call) : call();
}

const subjectWithoutScope =
  "`cancelBySubject()` must name its scope in a tenant's handler. Call it on `jobs.scope(job.scope)`, or on " +
  "`jobs.scope('')` for the default scope.";

async function* yieldAll(watch: () => Promise<unknown>): AsyncGenerator {
  yield* (await watch()) as AsyncGenerator;
}
