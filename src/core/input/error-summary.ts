const causePrefix = 'caused by: ';

/** An error that contains none of these strings is summarized by its first line, so a query can leave out the rest. */
export const detailMarkers = [`\n${causePrefix}`, '\n  {'] as const;

/**
 * One line for a stored error (see `errorText()`): its first line, followed by that of its innermost cause. A zod error,
 * whose message is a JSON array, is represented by its first issue.
 *
 * @param change is applied to the error and to the cause separately, so that neither affects the other's mask or length
 */
export function errorSummary(error: string, change: (line: string) => string = line => line): string {
  return summaryLines(error)
    .map(line => change(line))
    .join(`; ${causePrefix}`);
}

/** The line of the error, and that of its innermost cause if it adds anything. */
export function summaryLines(error: string): string[] {
  const [outer = '', ...causes] = error.split(`\n${causePrefix}`);
  // Zod 3 also lists its issues as `errors`, which are stored as causes.
  const issue = firstIssueOf(outer);
  const line = issue ?? firstLine(outer);
  const cause = issue === undefined ? innermostOf(causes) : undefined;

  return cause === undefined || isQuotedIn(line, cause) ? [line] : [line, cause];
}

/** Reads the issue by its indentation, because a long message is stored without its middle, and isn't valid JSON. */
function firstIssueOf(error: string): string | undefined {
  const [, label, issue = ''] = /^([^\n]*)\[\r?\n {2}\{([^]*?)(?:\n {2}\}|$)/.exec(error) ?? [];
  const message = parsed(/\n {4}"message": ("[^\n]*")/.exec(issue)?.[1]);
  if (typeof message !== 'string') {
    return undefined;
  }

  const path = parsed(/\n {4}"path": (\[\r?\n[^]*?\n {4}\])/.exec(issue)?.[1]);
  const field = Array.isArray(path) ? `${path.map(keyText).join('.')}: ` : '';

  // JSON escapes may stand for a NUL or an unpaired surrogate, which the stored text can't contain.
  return firstLine(`${label}${field}${message}`).toWellFormed().replaceAll('\0', '\ufffd');
}

function parsed(json: string | undefined): unknown {
  try {
    // Most errors have no issue, and an exception for each would double the time that grouping takes.
    return json && JSON.parse(json);
  } catch {
    // A cut or a mask has removed a part of the value.
    return undefined;
  }
}

/** `String()` throws for an object with its own `toString` key. */
function keyText(key: unknown): string {
  return typeof key === 'string' ? key : JSON.stringify(key);
}

export function firstLine(text: string): string {
  return text.split(/\r?\n/, 1)[0]!;
}

/** Node tries each address of a host. One of an IP version that the machine lacks doesn't tell why the others failed. */
const failedConnection = /^Error: connect E(?!NETUNREACH|ADDRNOTAVAIL)/;
/** An object that is formatted on several lines, of which the first has no content. */
const openedValue = /^not an error: .*[[{]$/;

/** @param causes breadth-first, so that the last one is the deepest */
function innermostOf(causes: readonly string[]): string | undefined {
  const lines = causes.map(firstLine).filter(line => line !== '' && !openedValue.test(line));

  return (
    causes.map(firstIssueOf).find(issue => issue !== undefined) ??
    lines.findLast(line => failedConnection.test(line)) ??
    lines.at(-1)
  );
}

/** How many leading characters of an error's line, and of its cause's, count for grouping. */
export const comparedLength = 300;

/** Many wrappers repeat the message of their cause. */
function isQuotedIn(line: string, cause: string): boolean {
  return line.slice(0, comparedLength).includes(cause.replace(/^\w+: /, ''));
}
