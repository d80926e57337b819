const uuid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

/**
 * Looks up a job id that was typed or pasted: without the spaces around it and, if that finds nothing, a UUID in lower
 * case. Ids are case-sensitive, so an exact match always wins.
 */
export async function findByTypedId<T>(
  typed: string,
  find: (id: string) => Promise<readonly T[]>,
): Promise<readonly T[]> {
  const id = typed.trim();
  const found = /^[\x21-\x7e]{1,128}$/.test(id) ? await find(id) : [];

  return found.length === 0 && uuid.test(id) && id !== id.toLowerCase() ? find(id.toLowerCase()) : found;
}
