import type { Control, JobsById } from '../control.ts';

/** The methods that delegate to the scope `''`. It is a record so that the compiler reports a missing one. */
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
      return (this.scope('')[name] as (...given: readonly unknown[]) => unknown)(...given);
    },
  });
}

/** A base class that adds the single-job methods to a class with `scope()`, for applications without scopes. */
export const WithoutScope = DelegatingMethods as new () => JobsById;
