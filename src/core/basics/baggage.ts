/** The limits of a W3C `baggage` header: its comma-separated members, and its length. */
const maxMembers = 64;
export const maxBaggageLength = 8192;

const token = "[\\w!#$%&'*+.^`|~-]+";
/** One baggage member: `key=value;property`, without `"`, `\` and `,`. */
const memberForm = new RegExp(`^${token} *=[\\x20\\x21\\x23-\\x2b\\x2d-\\x5b\\x5d-\\x7e]*$`);

/** The maximum length of the `trace_state` column of a job or an outgoing message. */
const maxStateLength = 512;
const statePrefix = 'mikro-orm-jobs=';

/** The valid members of a `baggage` header that fit whole into `maxLength`; null if there are none. Never throws. */
export function baggageOf(header: unknown, maxLength = maxBaggageLength): string | null {
  if (typeof header !== 'string') {
    return null;
  }

  const kept: string[] = [];
  let length = -1;
  for (const member of header.split(',', 4 * maxMembers).map(each => each.trim())) {
    if (kept.length < maxMembers && length + 1 + member.length <= maxLength && memberForm.test(member)) {
      kept.push(member);
      length += 1 + member.length;
    }
  }

  return kept.length === 0 ? null : kept.join(',');
}

/** The part of the baggage that fits into a `trace_state` column, which it shares with this `tracestate`. */
export function storableBaggage(header: unknown, traceState: string | null): string | null {
  return baggageOf(header, maxStateLength - statePrefix.length - (traceState === null ? 0 : traceState.length + 1));
}

/**
 * The value of a `trace_state` column. The baggage is appended to the W3C `tracestate` list as one member, like any
 * tracing vendor's. A member's value can't contain `,` or `=`, so they become
 * `\` and `"`, which baggage can't contain.
 */
export function packTraceState(traceState: string | null, header: unknown): string | null {
  const own = typeof header === 'string' ? unpackTraceState(traceState).traceState : traceState;
  const baggage = storableBaggage(header, own);
  if (baggage === null) {
    return own;
  }

  const member = statePrefix + baggage.replaceAll(',', '\\').replaceAll('=', '"');
  return own === null ? member : `${own},${member}`;
}

export function unpackTraceState(stored: string | null): { traceState: string | null; baggage: string | null } {
  const members = stored?.includes(statePrefix) ? stored.split(',') : [];
  const packed = members.find(member => member.startsWith(statePrefix));
  if (packed === undefined) {
    return { traceState: stored, baggage: null };
  }

  const others = members.filter(member => !member.startsWith(statePrefix));
  return {
    traceState: others.length === 0 ? null : others.join(','),
    baggage: baggageOf(packed.slice(statePrefix.length).replaceAll('\\', ',').replaceAll('"', '=')),
  };
}
