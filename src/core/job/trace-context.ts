import { baggageOf, storableBaggage, unpackTraceState } from '../basics/baggage.ts';

/** The W3C trace context of a request. */
export interface TraceContext {
  /** `traceparent`: `00-<trace id>-<parent id>-<flags>`, in lower case. */
  readonly traceParent: string;
  /** `tracestate`: vendor-specific trace data, up to 512 characters. */
  readonly traceState?: string;
  /**
   * `baggage`: `tenant=acme,plan=pro`. It is stored in one column with `traceState`; members that would take the two
   * beyond 497 characters are dropped.
   */
  readonly baggage?: string;
}

const maxParentLength = 128;
const maxStateLength = 512;
const parentForm = /^(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(-[\x21-\x7e]+)?$/;
const stateForm = /^[\x20-\x7e\t]+$/;

/**
 * Extracts a valid trace context, or returns null. Never throws, because a malformed header must not fail a job: an
 * invalid `traceParent` drops the whole context, and an invalid `traceState` is omitted.
 */
export function traceContextOf(value: unknown): TraceContext | null {
  const { traceParent } = fieldsOf(value);
  if (typeof traceParent !== 'string' || !isParent(traceParent)) {
    return null;
  }

  const { traceState } = stateIn(value);
  const baggage = storableBaggage(baggageIn(value), traceState);
  return Object.freeze({
    traceParent,
    ...(traceState !== null && { traceState }),
    ...(baggage !== null && { baggage }),
  });
}

/**
 * The baggage of a trace context, even without a valid `traceParent`. In a database row, it is packed into
 * `traceState`.
 */
export function baggageIn(value: unknown): string | null {
  return baggageOf(fieldsOf(value).baggage) ?? stateIn(value).baggage;
}

function stateIn(value: unknown) {
  const { traceState } = fieldsOf(value);
  return unpackTraceState(isState(traceState) ? traceState : null);
}

function fieldsOf(value: unknown) {
  return (value ?? {}) as { readonly [field: string]: unknown };
}

/** Validates a `traceparent`. Version 00 has exactly 55 characters; later versions may append fields. */
function isParent(parent: string): boolean {
  return (
    parent.length <= maxParentLength && parentForm.test(parent) && (parent.length === 55 || !parent.startsWith('00'))
  );
}

function isState(state: unknown): state is string {
  return typeof state === 'string' && state.length <= maxStateLength && stateForm.test(state);
}
