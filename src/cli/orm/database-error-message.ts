/**
 * The database's own error message. MikroORM 6 prefixes it with the statement and its values, which must not be shown.
 */
export function databaseErrorMessage(error: unknown): string {
  let innermost = error as Partial<NodeJS.ErrnoException> & {
    readonly errors?: readonly unknown[];
    readonly cause?: unknown;
  };
  for (let depth = 0; depth < 10; depth++) {
    const next = innermost?.errors?.[0] ?? innermost?.cause;
    if (typeof next !== 'object' || next === null) {
      break;
    }
    innermost = next;
  }

  const { message = '', code = '' } = innermost ?? {};
  return message.split(' - ').at(-1) || code || 'unknown error';
}
