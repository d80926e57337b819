import { valuesIn } from '../../admin/operator/redaction/json-text.ts';
import { escaped, pathOf, type Redacted } from '../../admin/operator/redaction/secrets.ts';
import { BadRequestError } from '../http/http-errors.ts';

/**
 * Replaces the placeholders with the stored values. A value is restored only at its original path, and only if it stays
 * hidden there, which may depend on its neighbors: `{ "name": "Authorization", "value": … }`.
 *
 * @param edited valid JSON
 * @param redact masks a payload of the job
 * @throws BadRequestError
 */
export function restored(edited: string, original: string, redact: (json: string) => Redacted): string {
  const { hidden } = redact(original);
  const kept: string[] = [];
  const parts: string[] = [];
  let offset = 0;
  for (const { path, start, end } of valuesIn(edited)) {
    const text = edited.slice(start, end);
    const placeholder = text.startsWith('"') ? (JSON.parse(text) as string) : '';
    const stored = hidden.get(placeholder);
    if (stored !== undefined && pathOf(placeholder) === path) {
      kept.push(placeholder);
      parts.push(edited.slice(offset, start), stored);
      offset = end;
    } else if (isAltered(placeholder, hidden)) {
      throw new BadRequestError(
        `${placeholder} doesn’t match a stored value. Restore the original placeholder, or enter a new value.`,
      );
    }
  }
  parts.push(edited.slice(offset));

  const whole = parts.join('');
  const candidates = whole.includes('‹hidden ') ? [...hidden.keys()] : [];
  const left = candidates.find(placeholder => whole.includes(escaped(placeholder)));
  if (left !== undefined) {
    throw new BadRequestError(`${left} can’t be moved. Return it to its original position, or enter a new value.`);
  }

  const stillHidden = new Set(
    Array.from(redact(whole).hidden, ([placeholder, stored]) => pathOf(placeholder) + stored),
  );
  const exposed = kept.find(placeholder => !stillHidden.has(pathOf(placeholder) + hidden.get(placeholder)));
  if (exposed !== undefined) {
    throw new BadRequestError(`This edit would reveal ${exposed}. Keep the name beside it, or enter a new value.`);
  }

  return whole;
}

/** Detects an edited placeholder, which would otherwise be stored as the value. */
function isAltered(text: string, hidden: Redacted['hidden']): boolean {
  return hidden.size > 0 && /(?:^|[:=])‹hidden /.test(text) && ![...hidden.keys()].some(known => text.includes(known));
}
