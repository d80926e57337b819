import { escapeInvisible } from './invisible-characters.ts';

/** Names the first invalid item of an array, because an error shows only the length of an array, which may be a payload. */
export function listAdvice(values: unknown, isValid: (item: unknown) => boolean): string | undefined {
  const index = Array.isArray(values) ? values.findIndex(item => !isValid(item)) : -1;
  if (index === -1) {
    return undefined;
  }

  const item = (values as unknown[])[index];
  if (typeof item !== 'string') {
    return `The item at index ${index} (${item === null ? 'null' : typeof item}) is invalid.`;
  }

  const typed = item.slice(0, 100);
  const meant = [typed.trim().toLowerCase(), typed.trim().toUpperCase()].find(each => typed === item && isValid(each));
  return `The item '${escapeInvisible(typed)}' is invalid.${meant === undefined ? '' : ` Did you mean '${meant}'?`}`;
}
