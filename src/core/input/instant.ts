/** A `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime`. The type compiles without TypeScript's `Temporal`. */
export type Instant = Date | { readonly epochMilliseconds: number };

export function epochMsOf(instant: Instant): number {
  return 'getTime' in instant ? instant.getTime() : instant.epochMilliseconds;
}

export const asDate = (instant: Instant): Date => new Date(epochMsOf(instant));
