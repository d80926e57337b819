import { randomBytes } from 'node:crypto';
import { InvalidOptionError } from '../index.ts';
import { checkedAccess, type Access, type DashboardAccess } from './access.ts';
import { answerTo } from './answer.ts';
import { barePage } from './layout.ts';
import { requestOf, send, type NodeRequest, type NodeResponse } from './node-adapter.ts';
import { checkedOptions, type DashboardOptions } from './options.ts';
import { assetResponse, pageResponse } from './responses.ts';
import { Turns } from './turns.ts';

/** Pages for operators. Mount it at one address of your application, for GET and POST. */
export interface Dashboard {
  /**
   * Answers a request of `fetch`, as Hono, Next and others have it.
   *
   * @param access what this person may see and do; null: nothing
   */
  fetch(request: Request, access: DashboardAccess | null): Promise<Response>;
  /**
   * Answers a request of `node:http`, Express or Fastify. Pass Fastify's `request` and `reply` themselves, so that its hooks run.
   * Never rejects.
   *
   * @param access what this person may see and do; null: nothing
   */
  node(request: NodeRequest, response: NodeResponse, access: DashboardAccess | null): Promise<void>;
}

/**
 * Makes a dashboard of your jobs. It has no login of its own: your application says for each request who asks, and what they
 * may see and do.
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
  const turns = new Turns();

  const answer = async (request: Request, access: DashboardAccess | null): Promise<Response> => {
    const nonce = randomBytes(16).toString('base64');
    const closed = (text: string) => pageResponse(barePage({ title: 'Closed', text, nonce }), nonce, 403);
    let known: Access | null;
    try {
      known = checkedAccess(access);
    } catch (error) {
      // Never with the value, which may be anything of the application's.
      return closed(error instanceof InvalidOptionError ? `\`${error.option}\` has to ${error.rule}.` : 'No access.');
    }
    if (known === null) {
      return closed('You may not open this page.');
    }

    const asset = new URL(request.url).searchParams.get('asset');
    return asset !== null && request.method === 'GET'
      ? assetResponse(asset)
      : answerTo({ request, access: known, options: checked, nonce, turns });
  };

  return Object.freeze({
    fetch: answer,
    node: async (request: NodeRequest, response: NodeResponse, access: DashboardAccess | null) => {
      try {
        await send(await answer(requestOf(request), access), response);
      } catch (error) {
        // Express 4 would leave the request open.
        await send(new Response(null, { status: 500 }), response);
        checked.logger.error({ event: 'dashboard_failed', error }, "a request of the dashboard couldn't be answered");
      }
    },
  });
}
