import { randomBytes } from 'node:crypto';
import { InvalidOptionError } from '../index.ts';
import { checkedAccess, type Access, type DashboardAccess } from './access/access.ts';
import { handleRequest } from './http/handle-request.ts';
import { PageSemaphore } from './http/page-semaphore.ts';
import { minimalPage } from './components/layout.ts';
import { requestOf, send, type NodeRequest, type NodeResponse } from './http/node-adapter.ts';
import { checkedOptions, type DashboardOptions } from './options.ts';
import { assetResponse, pageResponse } from './http/responses.ts';

/** The web dashboard. Mount it on one route of your application, for GET and POST. */
export interface Dashboard {
  /**
   * Handles a Fetch API request, as used by Hono, Next.js and others.
   *
   * @param access the user's permissions; `null` denies access
   */
  fetch(request: Request, access: DashboardAccess | null): Promise<Response>;
  /**
   * Handles a `node:http`, Express or Fastify request. With Fastify, pass `request` and `reply` instead of `.raw`, so
   * that its hooks run. Never rejects.
   *
   * @param access the user's permissions; `null` denies access
   */
  node(request: NodeRequest, response: NodeResponse, access: DashboardAccess | null): Promise<void>;
}

/**
 * Creates the web dashboard. It has no authentication of its own: your application authenticates each request and
 * passes the user's permissions.
 *
 * ```ts
 * const dashboard = createDashboard({ jobs });
 * app.all('/admin/jobs', login, (req, res) => dashboard.node(req, res, accessOf(req.user)));
 * ```
 *
 * @throws InvalidOptionError
 */
export function createDashboard(options: DashboardOptions): Dashboard {
  const checked = checkedOptions(options);
  const semaphore = new PageSemaphore();

  const handle = async (request: Request, access: DashboardAccess | null): Promise<Response> => {
    const nonce = randomBytes(16).toString('base64');
    const denied = (text: string) => pageResponse(minimalPage({ title: 'Access denied', text, nonce }), nonce, 403);
    let validAccess: Access | null;
    try {
      validAccess = checkedAccess(access, checked.redact);
    } catch (error) {
      // Omit the invalid value, which may contain arbitrary application data.
      return denied(
        error instanceof InvalidOptionError ? `\`${error.option}\` must ${error.rule}.` : 'Invalid `access` argument.',
      );
    }
    if (validAccess === null) {
      return denied('You don’t have permission to view this page.');
    }

    const asset = new URL(request.url).searchParams.get('asset');
    return asset !== null && request.method === 'GET'
      ? assetResponse(asset)
      : handleRequest({ request, access: validAccess, options: checked, nonce, semaphore });
  };

  return Object.freeze({
    fetch: handle,
    node: async (request: NodeRequest, response: NodeResponse, access: DashboardAccess | null) => {
      try {
        await send(await handle(requestOf(request), access), response);
      } catch (error) {
        // Respond here, because Express 4 leaves the request open when a handler rejects.
        await send(new Response(null, { status: 500 }), response);
        checked.logger.error({ event: 'dashboard_failed', error }, 'failed to handle a dashboard request');
      }
    },
  });
}
