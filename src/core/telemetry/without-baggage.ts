interface Context {
  deleteValue(key: symbol): Context;
}

interface ContextManager {
  active(): Context;
  with<T>(context: Context, work: () => T): T;
}

/**
 * All copies of `@opentelemetry/api` 1.x share their state under these symbols, so the package needn't be installed.
 */
const api = Symbol.for('opentelemetry.js.api.1');
const baggageKey = Symbol.for('OpenTelemetry Baggage Key');

/**
 * Runs `work` in the active trace but without baggage, which an instrumented HTTP client would send to a third party.
 */
export function withoutBaggage<T>(work: () => T): T {
  const manager = (globalThis as { readonly [api]?: { readonly context?: ContextManager } })[api]?.context;

  return manager === undefined ? work() : manager.with(manager.active().deleteValue(baggageKey), work);
}
