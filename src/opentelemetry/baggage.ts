import { baggageEntryMetadataFromString, context, propagation, type Context } from '@opentelemetry/api';
import { guardSdkCall } from './guard-sdk-call.ts';

/** The active baggage as a W3C header; undefined if there is none. */
export function currentBaggage(): string | undefined {
  const members = propagation
    .getBaggage(context.active())
    ?.getAllEntries()
    .map(([key, { value, metadata }]) => {
      return `${encoded(key)}=${encoded(value)}${metadata === undefined ? '' : `;${metadata.toString()}`}`;
    });

  return members?.join(',') || undefined;
}

/** Adds the entries of a W3C `baggage` header to a context's baggage. Entries that can't be decoded are skipped. */
export function withBaggage(parent: Context, header: string | null | undefined): Context {
  if (!header) {
    return parent;
  }

  let baggage = propagation.getBaggage(parent) ?? propagation.createBaggage();
  for (const member of header.split(',')) {
    const [, key = '', value = '', properties] = /^([^=]*)=([^;]*)(?:;(.*))?$/.exec(member) ?? [];
    const metadata = properties ? { metadata: baggageEntryMetadataFromString(properties) } : {};
    baggage = guardSdkCall(() => baggage.setEntry(decoded(key), { value: decoded(value), ...metadata })) ?? baggage;
  }

  return propagation.setBaggage(parent, baggage);
}

/** A baggage key can't contain parentheses, which `encodeURIComponent` doesn't escape. */
function encoded(text: string): string {
  return encodeURIComponent(String(text).toWellFormed()).replaceAll('(', '%28').replaceAll(')', '%29');
}

function decoded(text: string): string {
  return decodeURIComponent(text.trim());
}
