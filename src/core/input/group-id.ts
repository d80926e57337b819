import { decodeArray, encodeArray } from './encoded-array.ts';

/** Names the rule by which errors are grouped, so that an id of another rule can't select the wrong dead letters. */
const tag = 3;

export function encodeGroupId(fields: readonly unknown[]): string {
  return encodeArray([tag, ...fields]);
}

/** The fields are unchecked, and empty if `id` isn't the id of a group. */
export function decodeGroupId(id: string): readonly unknown[] {
  const [first, ...fields] = decodeArray(id);
  return first === tag ? fields : [];
}
