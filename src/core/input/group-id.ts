import { decodeArray, encodeArray } from './encoded-array.ts';

/**
 * What the pattern of a group of dead letters is made from. An id up to version 1.5 has the hash of a first line, and
 * selects the dead letters with that line, whatever their causes are.
 */
export type Grouping = 'cause' | 'firstLine';

/** Begins the id of a group by `cause`. Older versions reject such an id, instead of selecting other dead letters. */
const causeTag = 2;

export function encodeGroupId(grouping: Grouping, fields: readonly unknown[]): string {
  return encodeArray(grouping === 'cause' ? [causeTag, ...fields] : fields);
}

/** The fields are unchecked, and empty if `id` isn't an encoded array. */
export function decodeGroupId(id: string): { readonly grouping: Grouping; readonly fields: readonly unknown[] } {
  const all = decodeArray(id);
  return all[0] === causeTag ? { grouping: 'cause', fields: all.slice(1) } : { grouping: 'firstLine', fields: all };
}

export function isFirstLineGroup(id: string | undefined): boolean {
  return id !== undefined && decodeGroupId(id).grouping === 'firstLine';
}
