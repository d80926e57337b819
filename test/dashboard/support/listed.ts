import type { Answer } from './visitor.ts';

export function unescaped(markup: string): string {
  return markup.replace(/&#(\d+);/g, (_, code: string) => String.fromCharCode(Number(code)));
}

/** The ids of the jobs in a list or a confirmation form, in order. */
export function idsIn({ status, text }: Answer): string[] {
  if (status !== 200) throw new Error(`The page has the status ${status}.`);
  return [...text.matchAll(/name="job" value="([^"]+)"/g)].map(
    ([, key]) => (JSON.parse(unescaped(key!)) as string[])[1]!,
  );
}

/** The query of the first link whose text begins with `label`. */
export function linkIn({ text }: Answer, label: string): Record<string, string> | undefined {
  const href = new RegExp(`href="([^"]+)"[^>]*>\\s*(?:<[^a/][^>]*>)*${label}`).exec(text)?.[1];
  return href === undefined ? undefined : Object.fromEntries(new URLSearchParams(unescaped(href)));
}

/** The hidden fields of a page's forms. */
export function fieldsIn({ text }: Answer): Record<string, string[]> {
  const fields: Record<string, string[]> = {};
  for (const [, name, value] of text.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)) {
    (fields[name!] ??= []).push(unescaped(value!));
  }
  return fields;
}
