import { conversionFor } from '../../core/internal-api/conversions.ts';
import type { AnyDefinition, JobKey } from '../../index.ts';
import type { Changes } from '../../admin/operator/shown/changes.ts';
import type { ShownJob, ShownJobs } from '../../admin/operator/shown/shown-to.ts';
import type { Access } from '../access/access.ts';
import type { Content, Html } from '../html.ts';
import type { Query } from '../links.ts';
import type { CheckedOptions } from '../options.ts';

/** The request context of a page or an action. */
export interface Context {
  /** The URL's query string. It holds all page state, so that a link can be shared. */
  readonly query: URLSearchParams;
  /** The user's permissions. They decide which buttons to show, and are checked again when a form is submitted. */
  readonly access: Access;
  /** Everything that the user may read. */
  readonly shown: ShownJobs;
  /** The calls that change something, within the scopes (such as tenants) that the user may see. */
  readonly authorized: Changes;
  /** `jobs` only identifies the application's instance, by which pages share their caches. */
  readonly options: Omit<CheckedOptions, 'jobs'> & { readonly jobs: object };
  /** The current time, read once per request so that all relative times on the page agree. */
  readonly now: Date;
  /** When the request arrived, as `performance.now()`. */
  readonly receivedAt: number;
}

export interface Page {
  /** The page's menu label, or null if it isn't in the menu. */
  readonly menu: string | null;
  /** A short description of the page, shown above its heading. */
  readonly description?: string;
  /**
   * Renders the page. It never writes, and runs its queries sequentially to use only one connection.
   *
   * @throws HttpError
   */
  show(context: Context): Promise<View | Redirect>;
}

/** A redirect to another page. */
export interface Redirect {
  readonly to: Query;
}

export interface View {
  /** The heading and the document title. */
  readonly title: string;
  /** Whether the title is an id, which the user can copy. @default false */
  readonly isId?: boolean;
  /** Shown above the heading, such as breadcrumbs. */
  readonly above?: Content;
  /** Buttons next to the heading. */
  readonly tools?: Content;
  /**
   * On auto-refresh, elements with `data-live="a-name"` are replaced with those of the same name in a newly fetched
   * copy of the page.
   */
  readonly body: Html;
  /** The name of the page to highlight in the menu, such as `jobs`, if this page has no menu entry. */
  readonly within?: string;
  /** @default 200 */
  readonly status?: number;
  /** The auto-refresh interval while the page is visible, in seconds. 0 disables it. @default 5 */
  readonly refresh?: number;
}

/** The key of the job that the URL identifies. */
export function jobKeyFromUrl({ query }: Pick<Context, 'query'>): JobKey {
  return { scope: query.get('scope') ?? '', id: query.get('id') ?? '' };
}

export function definitionOf({ definitions }: Context['options'], job: ShownJob): AnyDefinition | undefined {
  const exact = definitions.find(({ name, version }) => name === job.name && version === job.version);
  return exact ?? definitions.find(definition => conversionFor(definition, job));
}
