import { isObject } from '../../core/basics/known-options.ts';

type Answer = (error: unknown, token?: unknown) => void;

/** The client's `oauthbearer_token_refresh_cb`. It calls `answer`, or returns a promise of the token. */
export type RefreshToken = (config: string, answer: Answer) => unknown;

/** Less than a connect takes to fail, so that its error names this cause. */
const timeoutSeconds = 4;

/**
 * Protects the process from the application's token callback. Without this, a callback that throws, or that answers
 * after a disconnect, causes an uncaught exception, and one that never answers is never called again.
 */
export function guardedRefresh(refresh: RefreshToken): RefreshToken {
  return (config, answerClient) => {
    // librdkafka asks again ten seconds after a failure, and still accepts a late token.
    const timer = setTimeout(() => fail(`no token after ${timeoutSeconds} s`), timeoutSeconds * 1000).unref();
    const pass: Answer = (error, token) => {
      clearTimeout(timer);
      try {
        answerClient(error, token);
      } catch {
        // The client has disconnected, and needs no token.
      }
    };
    // The client changes the error's message. The error of an HTTP client also holds its request's credentials.
    const fail = (error: unknown) =>
      pass(new Error(String(isObject(error) && 'message' in error ? error.message : error)));
    const succeed = (token: unknown) =>
      isToken(token) ? pass(null, token) : fail('the token must be `{ tokenValue, lifetime, principal }`');

    void Promise.try(() => refresh(config, (error, token) => (error ? fail(error) : succeed(token))))
      // A function that takes the callback may return anything.
      .then(result => (isToken(result) || (result !== undefined && refresh.length < 2)) && succeed(result), fail);
  };
}

function isToken(value: unknown): boolean {
  return isObject(value) && 'tokenValue' in value;
}
