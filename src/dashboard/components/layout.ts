import { assetLink } from '../asset-registry.ts';
import { html, untrustedPlainText, untrustedText, type Content, type Html } from '../html.ts';
import { linkWith } from '../links.ts';
import type { Context, View } from '../pages/page.ts';
import { clockTime } from './time.ts';
import { notice, type Notice } from './elements.ts';

export interface MenuEntry {
  readonly label: string;
  readonly href: string;
  readonly isCurrent: boolean;
}

interface Frame {
  readonly context: Context;
  readonly view: View;
  readonly menu: readonly MenuEntry[];
  /** The Content Security Policy nonce, which allows only the dashboard's own script and styles. */
  readonly nonce: string;
  /** The banner with the result of the form that the user just submitted; null if there was none. */
  readonly resultNotice: Notice | null;
}

/** Renders a complete page: header, menu and view. */
export function layout({ context, view, menu, nonce, resultNotice }: Frame): Html {
  const { options, access, query, now } = context;

  return documentOf({
    title: `${view.title} · ${options.title}`,
    nonce,
    refresh: view.refresh ?? 5,
    hasFailed: (view.status ?? 200) >= 500 && view.refresh !== 0,
    body: html` <a class="skip" href="#main">Skip to content</a>
      <header class="bar">
        <a class="brand" href="?">${untrustedText(options.title)}</a>
        <form class="search" role="search">
          <input type="hidden" name="page" value="jobs" />
          ${access.scopes !== 'all' && query.has('scope') && html`<input type="hidden" name="scope" value="${query.get('scope')}" />`}
          <input
            type="search"
            name="find"
            value="${query.get('find') ?? query.get('text')}"
            placeholder="Search: ID, text, order:42, userId=7"
            aria-label="${access.mayOpen('messages') ? 'Search jobs and messages' : 'Search jobs'}"
            aria-keyshortcuts="/"
            autocomplete="off"
            spellcheck="false"
            maxlength="1000"
          />
        </form>
        <div class="who">
          <span class="actor" title="Your changes are recorded under this name">${untrustedText(access.actor)}</span>
          <span data-polling></span>
          <span data-live="time"><span class="sr">Updated at </span>${clockTime(now)}</span>
          <a class="refresh button quiet" href="${linkWith(query, {})}">Refresh</a>
        </div>
        <button class="menu-button button quiet" type="button" popovertarget="menu">Menu</button>
      </header>
      <div class="frame">
        <nav id="menu" popover aria-label="Main">
          <ul>
            ${menu.map(entryOf)}
          </ul>
          <div class="settings" data-settings></div>
        </nav>
        <main id="main" tabindex="-1">
          ${resultNotice !== null && notice(resultNotice)} ${view.above && html`<p class="above">${view.above}</p>`}
          <div class="heading">
            <h1 ${view.isId && html`class="id" data-copy`}>
              <span data-text data-live="title">${untrustedText(view.title)}</span>
            </h1>
            <div class="tools">${view.tools}</div>
          </div>
          ${view.body}
        </main>
      </div>
      <p class="sr" role="status" data-announce></p>`,
  });
}

/** A page for users without any access. It shows only the given text and loads no assets. */
export function minimalPage({ title, text, nonce }: { title: string; text: string; nonce: string }): Html {
  return html`<!doctype html>
    <html lang="en">
      <head>
        <meta charset="utf-8" />
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <title>${title}</title>
        <style nonce="${nonce}">
          :root {
            color-scheme: light dark;
            font: 1rem/1.5 system-ui;
          }
          body {
            margin: 15vh auto;
            max-width: 32rem;
            padding: 1rem;
          }
        </style>
      </head>
      <body>
        <main>
          <h1>${title}</h1>
          <p>${text}</p>
        </main>
      </body>
    </html>`;
}

function entryOf({ label, href, isCurrent }: MenuEntry): Html {
  return html`<li><a href="${href}" ${isCurrent && html` aria-current="page"`}>${label}</a></li>`;
}

interface Document {
  readonly title: string;
  readonly nonce: string;
  readonly refresh: number;
  /** Whether this is an error page, which the script replaces as a whole once its auto-refresh succeeds. */
  readonly hasFailed: boolean;
  readonly body: Content;
}

/** The script is in `<head>` because it sets the color scheme before the first paint. */
function documentOf({ title, nonce, refresh, hasFailed, body }: Document): Html {
  return html`<!doctype html>
    <html lang="en" data-refresh="${refresh}" ${hasFailed && html`data-failed`}>
      <head>
        <meta charset="utf-8" />
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <meta name="color-scheme" content="light dark" />
        <title>${untrustedPlainText(title)}</title>
        <link rel="icon" href="${assetLink('icon.svg')}" />
        <link rel="stylesheet" href="${assetLink('styles.css')}" nonce="${nonce}" />
        <script src="${assetLink('client.js')}" nonce="${nonce}"></script>
      </head>
      <body>
        ${body}
      </body>
    </html>`;
}
