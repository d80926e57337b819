import { AmbientTransactionError, InvalidOptionError, QueryTooSlowError } from '../../index.ts';
import { ScopeError } from '../../admin/operator/shown/reader.ts';
import { notice } from '../components/elements.ts';
import { html, type Content } from '../html.ts';
import type { CheckedOptions } from '../options.ts';
import type { View } from '../pages/page.ts';
import { ForbiddenError, HttpError, NotFoundError } from './http-errors.ts';

/** Whether the error rejects a request's input or permissions, which actions check before they change anything. */
export function isRejection(error: unknown): error is HttpError | ScopeError | InvalidOptionError {
  return error instanceof HttpError || error instanceof ScopeError || error instanceof InvalidOptionError;
}

/**
 * The page for an error. An unexpected one is logged and not shown, because it may contain whole SQL statements.
 *
 * @param effect for a submitted form, whether its action was applied. Such a page never retries.
 */
export function errorView(error: unknown, { logger }: Pick<CheckedOptions, 'logger'>, effect?: Content): View {
  const page = (title: string, status: number, text: string, mayRecover = false): View => ({
    title,
    status,
    ...(!mayRecover && { refresh: 0 }),
    body: html`${effect !== undefined && notice({ kind: 'bad', text: effect })}
      <p>${text} ${mayRecover && effect === undefined && 'This page retries automatically.'}</p>`,
  });

  if (error instanceof ScopeError) {
    // Another scope is "not found", so that the response doesn't reveal whether it exists.
    return errorView(error.scope === null ? new ForbiddenError() : new NotFoundError(), { logger }, effect);
  }
  if (isRejection(error)) {
    const status = error instanceof HttpError ? error.status : 400;
    return page(titles[status] ?? 'Request rejected', status, error.message);
  }
  if (error instanceof QueryTooSlowError) {
    return page('Query timeout', 503, 'The query timed out. The database may be busy.', true);
  }
  if (error instanceof AmbientTransactionError) {
    const text =
      'The application has opened a transaction for this request. Exclude the dashboard’s route from the middleware that opens it.';
    return page('The dashboard can’t run inside a transaction', 500, text);
  }

  logger.error({ event: 'dashboard_failed', error }, 'failed to render a dashboard page');
  return page('Internal error', 500, 'See the application log for details.', true);
}

const titles: Readonly<Record<number, string>> = {
  400: 'Invalid request',
  403: 'Access denied',
  404: 'Not found',
  503: 'Busy',
};
