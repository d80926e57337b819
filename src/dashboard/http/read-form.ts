import { BadRequestError } from './http-errors.ts';

/** The edit form contains a job's payload, which has up to 1 MB, and URL encoding can triple that. */
export const maxFormBytes = 4_000_000;

/** Reads the form of a request, and stops reading beyond `maxFormBytes`. @throws BadRequestError */
export async function readForm({ body }: Request): Promise<URLSearchParams> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of (body ?? []) as AsyncIterable<Uint8Array>) {
    length += chunk.length;
    if (length > maxFormBytes) {
      throw new BadRequestError(`The form is too large: the limit is ${maxFormBytes / 1e6} MB.`);
    }
    chunks.push(chunk);
  }

  return new URLSearchParams(await new Blob(chunks).text());
}
