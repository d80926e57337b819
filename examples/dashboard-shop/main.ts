/*
 * Serves the dashboard of an in-memory shop until you press Ctrl-C.
 *
 *   npm run example -- dashboard [--port 3000]
 */
import http from 'node:http';
import { parseArgs } from 'node:util';
import { createDashboard } from '../../src/dashboard/index.ts';
import { definitions } from './jobs.ts';
import { openShop } from './shop.ts';

const { values } = parseArgs({ options: { port: { type: 'string', default: '3000' } } });
const { jobs, clock, order, close } = await openShop();
const orders = setInterval(() => void order(), 5000);
// This transport accepts every message, so that Resend succeeds.
const relay = jobs.relay({ transport: { publish: messages => Promise.resolve(messages.map(() => undefined)) } });
await relay.start();

const dashboard = createDashboard({
  jobs,
  clock,
  definitions,
  title: 'Shop · example',
  links: ({ metadata: { orderId } }) => (orderId === undefined ? [] : [{ label: 'Order', href: `/orders/${orderId}` }]),
});
const server = http.createServer((request, response) => {
  const path = request.url?.split('?')[0];
  if (path === '/jobs') {
    // Authenticate the user here in a real application. This demo only listens on localhost.
    void dashboard.node(request, response, {
      actor: 'you',
      may: 'act',
      maySignal: true,
      mayRunAgain: true,
      mayReadMessages: true,
      scopes: 'all',
    });
    return;
  }

  response.statusCode = path?.startsWith('/orders/') ? 200 : 404;
  response.end(response.statusCode === 200 ? 'Your order page goes here.' : 'The dashboard is at /jobs.');
});
server.listen(Number(values.port), '127.0.0.1', () => {
  console.log(`http://localhost:${(server.address() as { port: number }).port}/jobs`);
});
server.once('error', error => {
  console.error(`${error.message}. To use another port, run: npm run example -- dashboard --port 3001`);
  stop();
  process.exitCode = 1;
});

function stop(): void {
  clearInterval(orders);
  server.close();
  server.closeAllConnections();
  void relay.stop().then(close);
}
process.once('SIGINT', stop);
process.once('SIGTERM', stop);
