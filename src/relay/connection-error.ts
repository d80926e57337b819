import { withCauses } from '../core/basics/error-text.ts';

const codes =
  /^(ECONN(REFUSED|RESET|ABORTED)|E(HOST|NET)(UNREACH|DOWN)|ENOTFOUND|EAI_AGAIN|ETIMEDOUT|EPIPE|UND_ERR_(CONNECT_TIMEOUT|SOCKET))$/;

/** Whether the error, or one of its causes, is a network error of Node or `fetch`. */
export function isConnectionError(error: unknown): boolean {
  return withCauses(error).some(cause => {
    try {
      return codes.test(String((cause as { readonly code?: unknown }).code));
    } catch {
      // A transport may throw anything, including null.
      return false;
    }
  });
}
