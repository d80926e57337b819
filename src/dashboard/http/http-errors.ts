import { untrustedPlainText } from '../html.ts';

/** An HTTP error that a page or an action throws to end the request. `handle-request.ts` renders it as a page. */
export abstract class HttpError extends Error {
  abstract readonly status: number;
}

/** The resource doesn't exist, or the user may not see it. */
export class NotFoundError extends HttpError {
  readonly status = 404;

  constructor(message = 'This page doesn’t exist, or you don’t have permission to view it.') {
    super(message);
  }
}

export class ForbiddenError extends HttpError {
  readonly status = 403;

  constructor(message = 'You don’t have permission for this page or action.') {
    super(message);
  }
}

/** The request is malformed or invalid. */
export class BadRequestError extends HttpError {
  readonly status = 400;
}

/** The user has mistyped a field, and is shown its form again. */
export class InvalidFieldError extends BadRequestError {
  /** The field's `name` attribute. */
  readonly input: string;
  readonly label: string;

  constructor(message: string, input: string, field: string) {
    super(message);
    this.input = input;
    this.label = field[0]!.toUpperCase() + field.slice(1);
  }
}

const maxQuotedLength = 40;

/**
 * Names a field, its value and the fix. The value is truncated, so that a crafted link can't put a message of its own
 * on the page.
 *
 * @param input the name of the input, if the user has typed the value
 */
export function invalidValue(field: string, value: string, fix: string, input?: string): BadRequestError {
  const quoted = value.length > maxQuotedLength ? `${value.slice(0, maxQuotedLength)}…` : value;
  const message = `Invalid ${field} "${untrustedPlainText(quoted)}". ${fix}`;

  return input === undefined ? new BadRequestError(message) : new InvalidFieldError(message, input, field);
}

export class BusyError extends HttpError {
  readonly status = 503;

  constructor() {
    super('Too many dashboard requests are waiting for the database. Try again in a moment.');
  }
}
