import { valuesIn } from '../../admin/operator/redaction/json-text.ts';
import type { Span } from '../../admin/operator/redaction/quoted-values.ts';
import {
  escaped,
  passwordName,
  pathOf,
  placeholderFor,
  type Redacted,
} from '../../admin/operator/redaction/secrets.ts';
import { urlPasswordsInLiteral } from '../../admin/operator/redaction/url-passwords.ts';
import { BadRequestError } from '../http/http-errors.ts';

/**
 * Replaces the placeholders with the stored values. A value is restored only at its original path, because it might not
 * be redacted at another.
 *
 * @param edited valid JSON
 * @throws BadRequestError
 */
export function restored(edited: string, hidden: Redacted['hidden']): string {
  const parts: string[] = [];
  let offset = 0;
  for (const { path, start, end } of valuesIn(edited)) {
    const text = edited.slice(start, end);
    const placeholder = text.startsWith('"') ? (JSON.parse(text) as string) : '';
    const stored = hidden.get(placeholder);
    if (stored !== undefined && pathOf(placeholder) === path) {
      parts.push(edited.slice(offset, start), stored);
      offset = end;
    } else if (isAltered(placeholder, hidden)) {
      throw new BadRequestError(
        `${placeholder} doesn’t match a stored value. Restore the original placeholder, or enter a new value.`,
      );
    } else if (placeholder.includes('‹hidden password')) {
      parts.push(edited.slice(offset, start), withUrlPasswords(text, path, hidden));
      offset = end;
    }
  }
  parts.push(edited.slice(offset));

  const whole = parts.join('');
  const candidates = whole.includes('‹hidden ') ? [...hidden.keys()] : [];
  const left = candidates.find(placeholder => whole.includes(escaped(placeholder)));
  if (left !== undefined) {
    throw new BadRequestError(`${left} can’t be moved. Return it to its original position, or enter a new value.`);
  }

  return whole;
}

/** Detects an edited placeholder, which would otherwise be stored as the value. */
function isAltered(text: string, hidden: Redacted['hidden']): boolean {
  return hidden.size > 0 && /(?:^|[:=])‹hidden /.test(text) && ![...hidden.keys()].some(known => text.includes(known));
}

/** Restores the URL passwords of a JSON string literal, unless its edit would leave one of them unmasked. */
function withUrlPasswords(literal: string, path: string, hidden: Redacted['hidden']): string {
  const placeholder = placeholderFor(passwordName(path), new Map());
  const [head, ...tails] = literal.split(escaped(placeholder));
  const inserted: Span[] = [];
  let result = head!;
  for (const tail of tails) {
    const [suffix] = /^\d*/.exec(tail)!;
    const password = hidden.get(placeholder + suffix)?.slice(1, -1);
    if (password === undefined) return literal;

    inserted.push({ start: result.length, end: result.length + password.length });
    result += password + tail.slice(suffix.length);
  }

  const maskedEnds = new Map(urlPasswordsInLiteral(result).map(({ start, end }) => [start, end]));
  return inserted.every(({ start, end }) => end <= (maskedEnds.get(start) ?? 0)) ? result : literal;
}
