import { InvalidOptionError } from './errors.ts';
import { adviceForForeign } from './foreign-options.ts';

/**
 * Checks that the options of a call are an object without unknown keys, so that a misspelt option is never ignored.
 *
 * @param path the parent option, with a trailing dot, for example `'retry.'`
 * @throws InvalidOptionError naming the unknown option and its replacement, or else the valid options
 */
export function checkKnown<T extends object>(options: T, known: readonly string[], path = ''): T {
  if (typeof options !== 'object' || options === null || Array.isArray(options)) {
    throw new InvalidOptionError(path.slice(0, -1) || 'options', `be an object with ${listed(known)}`, options);
  }
  for (const [option, value] of Object.entries(options)) {
    if (!known.includes(option)) {
      const message = `Unknown option \`${path}${option.slice(0, 100)}\`. ${adviceFor(option, known, path)}`;
      throw new InvalidOptionError(path + option, `be a known option (${listed(known)})`, value, { message });
    }
  }

  return options;
}

/** Like `checkKnown`, for options that may hold a credential: the error has a value's type instead of the value. */
export function checkKnownRedacted<T extends object>(options: T, known: readonly string[]): T {
  const redacted =
    typeof options === 'object' && options !== null
      ? Object.fromEntries(Object.entries(options).map(([name, value]) => [name, typeof value]))
      : typeof options;
  checkKnown(redacted as object, known);

  return options;
}

function adviceFor(option: string, known: readonly string[], path: string): string {
  const advice = adviceForForeign(option, known, path);
  if (advice !== undefined) {
    return advice;
  }

  const similar = known.find(name => isTypoOf(option.toLowerCase(), name.toLowerCase()));
  return similar === undefined ? `Valid options: ${listed(known)}.` : `Did you mean \`${path}${similar}\`?`;
}

/** Whether the names differ by at most one inserted, deleted or replaced character, or by two swapped neighbours. */
function isTypoOf(typed: string, name: string): boolean {
  let start = 0;
  while (start < name.length && typed[start] === name[start]) {
    start++;
  }

  const [a, b] = [typed.slice(start), name.slice(start)];
  const isSwapped = a[0] === b[1] && a[1] === b[0] && a.slice(2) === b.slice(2);
  return a.slice(1) === b || a === b.slice(1) || a.slice(1) === b.slice(1) || isSwapped;
}

function listed(known: readonly string[]): string {
  return known.map(option => `\`${option}\``).join(', ');
}
