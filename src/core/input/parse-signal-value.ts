/** Parses the JSON that an operator has typed. A blank string is null. @returns undefined if it isn't JSON */
export function parseSignalValue(text: string): unknown {
  try {
    return JSON.parse(text.trim() || 'null');
  } catch {
    return undefined;
  }
}
