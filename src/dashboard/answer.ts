import { AmbientTransactionError, InvalidOptionError, QueryTooSlowError } from '../index.ts';
import type { Access } from './access.ts';
import type { Action, Done } from './actions/action.ts';
import { actions } from './actions/all-actions.ts';
import { html } from './html.ts';
import { layout, type MenuEntry } from './layout.ts';
import { linkTo } from './links.ts';
import type { CheckedOptions } from './options.ts';
import { pages } from './pages/all-pages.ts';
import type { Context, Page, View } from './pages/page.ts';
import { notice, type Notice } from './parts/notice.ts';
import { numberText } from './parts/number.ts';
import { Reach } from './reach.ts';
import { readForm } from './read-form.ts';
import { BadRequestError, ForbiddenError, NotFoundError, Refusal } from './refusals.ts';
import { pageResponse, redirectTo } from './responses.ts';
import type { ActionName, PageName } from './rules.ts';
import { isSameOrigin } from './same-origin.ts';
import type { Turns } from './turns.ts';

interface Asked {
  readonly request: Request;
  readonly access: Access;
  readonly options: CheckedOptions;
  readonly nonce: string;
  readonly turns: Turns;
}

/** Renders a page, or runs a form's action and redirects. Errors are rendered as pages too. */
export async function answerTo({ request, access, options, nonce, turns }: Asked): Promise<Response> {
  const query = new URL(request.url).searchParams;
  const now = new Date(options.clock.now() / 1000);
  const reach = new Reach(options.jobs, access);
  const context: Context = { query, access, options, now, reach, askedAt: performance.now() };
  const show = (view: View) => {
    const menu = menuFor(context, view);
    return pageResponse(layout({ context, view, menu, nonce, told: toldIn(query) }), nonce, view.status);
  };

  try {
    // Actions bypass the page concurrency limit, so pausing a queue never waits for other users' searches.
    if (request.method === 'POST') {
      const answer = await act(context, request);
      return 'to' in answer ? redirectTo(addressOf(answer)) : show(answer);
    }

    const page = pageIn(context);
    const answer = await turns.take(() => page.show(context));
    return 'to' in answer ? redirectTo(linkTo(answer.to)) : show({ above: page.question, ...answer });
  } catch (error) {
    const view = viewOf(error);
    if (view === null) {
      options.logger.error({ event: 'dashboard_failed', error }, 'failed to render a dashboard page');
    }

    return show(view ?? failed);
  }
}

function pageIn({ query, access }: Context): Page {
  const name = query.get('page') ?? firstPage(access);
  if (!Object.hasOwn(pages, name)) {
    throw new NotFoundError();
  }
  if (!access.mayOpen(name as PageName)) {
    throw new ForbiddenError();
  }

  return pages[name as PageName];
}

function firstPage(access: Access): PageName {
  return names.find(name => access.mayOpen(name))!;
}

const names = Object.keys(pages) as PageName[];

/** @throws Refusal */
async function act(context: Context, request: Request): Promise<Done | View> {
  if (!isSameOrigin(request, context.options.origins)) {
    throw new ForbiddenError(
      'Cross-origin form submission rejected. If a proxy rewrites the `Host` header, add the public origin to the `origins` option.',
    );
  }

  const form = await readForm(request);
  const name = form.get('action') ?? '';
  if (!Object.hasOwn(actions, name)) {
    throw new BadRequestError('Unknown action.');
  }
  if (!context.access.mayDo(name as ActionName)) {
    throw new ForbiddenError();
  }

  return actionNamed(name).run(context, form);
}

function actionNamed(name: string): Action {
  return actions[name as ActionName];
}

/** The redirect URL holds a result code, not a message, so that a crafted link can't put its own text on the page. */
function addressOf({ to, answer, n, left }: Done): string {
  return linkTo({ ...to, told: answer, n, left: left && `${left.count}${left.isMore ? '+' : ''}` });
}

function toldIn(query: URLSearchParams): Notice | null {
  const [name = '', answer = ''] = (query.get('told') ?? '').split('.');
  const answers = Object.hasOwn(actions, name) ? actionNamed(name).answers : {};
  if (!Object.hasOwn(answers, answer)) {
    return null;
  }

  const numberOf = (field: string) =>
    numberText(parseInt(query.get(field) ?? '') || 0, query.get(field)?.endsWith('+'));
  const { kind, text, ofOne = text } = answers[answer]!;
  const said = query.get('n') === '1' ? ofOne : text;
  return { kind, text: said.replace('{n}', numberOf('n')).replace('{left}', numberOf('left')) };
}

function menuFor({ query, access }: Context, view: View): MenuEntry[] {
  const current = view.within ?? query.get('page') ?? firstPage(access);

  return names.flatMap(name => {
    const { menu } = pages[name];
    return menu === null || !access.mayOpen(name)
      ? []
      : [{ label: menu, href: linkTo({ page: name }), isCurrent: name === current }];
  });
}

/** The error page for an expected error, or null for an unexpected one. */
function viewOf(error: unknown): View | null {
  if (error instanceof Refusal) {
    return {
      title: titles[error.status] ?? 'Request rejected',
      status: error.status,
      refresh: 0,
      body: html`<p>${error.message}</p>`,
    };
  }
  if (error instanceof InvalidOptionError) {
    return { title: 'Invalid request', status: 400, refresh: 0, body: html`<p>${error.message}</p>` };
  }
  if (error instanceof QueryTooSlowError) {
    const text = 'The query timed out. The database may be busy. This page retries automatically.';
    return { title: 'Query timeout', status: 503, body: notice({ kind: 'warn', text }) };
  }
  if (error instanceof AmbientTransactionError) {
    const text =
      'The application has opened a transaction for this request. Exclude the dashboard’s route from the middleware that opens it.';
    return {
      title: 'The dashboard can’t run inside a transaction',
      status: 500,
      refresh: 0,
      body: notice({ kind: 'bad', text }),
    };
  }

  return null;
}

/** Omits the error, which may contain whole SQL statements. */
const failed: View = {
  title: 'Internal error',
  status: 500,
  body: html`<p>See the application log for details. This page retries automatically.</p>`,
};

const titles: Readonly<Record<number, string>> = {
  400: 'Invalid request',
  403: 'Access denied',
  404: 'Not found',
  503: 'Busy',
};
