import { comparedLength, summaryLines } from './error-summary.ts';

/** What a user who may read no text that a handler wrote learns of an error. */
export interface ErrorKind {
  /** Such as `TypeError`. Null for a thrown value that isn't an error, and for a name that doesn't look like a class. */
  readonly class: string | null;
  /** Such as `ECONNREFUSED`, `SQLSTATE 40001` or `HTTP 503`. That of the innermost cause takes precedence. */
  readonly code: string | null;
  /** Both in one line, such as `TypeError (ECONNREFUSED)`. Never empty. */
  readonly text: string;
}

/**
 * The class and code of a stored error (see `errorText()`), or of its summary. Both are recognized by an allow-list,
 * because a thrown string is stored as it is, and a message can have a secret where another has a code.
 */
export function errorKind(error: string): ErrorKind {
  const name = className.exec(error)?.[0] ?? null;
  const lines = summaryLines(error).map(line => line.slice(0, comparedLength));
  const code = lines.map(codeIn).findLast(each => each !== undefined) ?? null;

  return { class: name, code, text: `${name ?? 'Error'}${code === null ? '' : ` (${code})`}` };
}

/** One short number is allowed, as in `S3Error` and `OAuth2Error`. */
const words = '[A-Z][A-Za-z]{0,40}(?:\\d{1,2}[A-Za-z]{0,40})?';
const endings = 'Error|Exception|Declined|Denied|Exceeded|Expired|Failed|Failure|NotFound|Refused|Rejected|Timeout|Unavailable'; // prettier-ignore
/**
 * A name must say that something failed. A stack trace after it proves no class, because the stored name is the error's
 * `name`, which `constructor(readonly name: string)` or `Object.assign()` can set to a customer's.
 */
const className = new RegExp(`^(?:(?:${words})?(?:${endings})|(?:NoSuch|Invalid)${words})(?=: )`);

/** A whole word, and not a part of a path, an address or a key. */
const constant = /(?<![^\s([])[A-Z][A-Z\d_]{2,59}(?=$|[\s:,;)\]]|\.(?!\S))/g;
const systemCodes = new Set([
  'EACCES', 'EADDRINUSE', 'EADDRNOTAVAIL', 'EAGAIN', 'EAI_AGAIN', 'EAI_FAIL', 'EBADF', 'EBUSY', 'ECANCELED', 'ECONNABORTED',
  'ECONNREFUSED', 'ECONNRESET', 'EEXIST', 'EHOSTDOWN', 'EHOSTUNREACH', 'EINVAL', 'EIO', 'EISDIR', 'EMFILE', 'ENAMETOOLONG',
  'ENETDOWN', 'ENETUNREACH', 'ENFILE', 'ENOENT', 'ENOMEM', 'ENOSPC', 'ENOTCONN', 'ENOTDIR', 'ENOTEMPTY', 'ENOTFOUND', 'EPERM',
  'EPIPE', 'EPROTO', 'EROFS', 'ETIMEDOUT', 'EXDEV',
]); // prettier-ignore
const libraryCode = /^(?:ERR|UND_ERR|ER|SQLITE)(?:_[A-Z]+)+$/;
const sqlState = /\bSQLSTATE[ :=[]{1,3}(\d[\dA-Z]{4}|(?:F0|HV|HY|P0|XX)[\dA-Z]{3})(?![\p{L}\p{N}]|[-.,:/]\p{N})/u;
const httpStatus =
  /\b(?:HTTP(?:\/[\d.]{1,3}| error| status)?|status[ _]?code|(?:with|response) status|response code)["']?[ :=]{1,3}([1-5]\d\d)(?![\p{L}\p{N}]|[-.,:/ ]\p{N})/iu;

function codeIn(line: string): string | undefined {
  const [state, status] = [sqlState, httpStatus].map(pattern => pattern.exec(line)?.[1]);

  return (
    line.match(constant)?.find(word => systemCodes.has(word) || libraryCode.test(word)) ??
    // Node's message for this code doesn't name it.
    (line.endsWith(': socket hang up') ? 'ECONNRESET' : undefined) ??
    (state && `SQLSTATE ${state}`) ??
    (status && `HTTP ${status}`)
  );
}
