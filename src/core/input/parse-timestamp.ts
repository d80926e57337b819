/**
 * Parses an ISO 8601 date or timestamp as `Date` does. Returns null for what `Date` would misread: 1.2.2026 as a day in
 * January, and 2026-02-30 as one in March.
 */
export function parseIsoTimestamp(text: string): Date | null {
  const [day] = /^\d{4}-\d\d-\d\d/.exec(text) ?? [];
  const at = new Date(text);
  // `toJSON()` returns null for an invalid date.
  const isRealDay = day !== undefined && (new Date(day).toJSON() as string | null)?.startsWith(day);

  return isRealDay && !Number.isNaN(at.getTime()) ? at : null;
}
