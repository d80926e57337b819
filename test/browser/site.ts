/**
 * The shop of the example, in a server of its own, for a browser. Prints its address. With `--today` its clock
 * stands still once the shop is open.
 *
 *   node test/browser/site.ts [--hostile] [--today 2026-12-24T14:00:00Z]
 */
import http from 'node:http';
import { parseArgs } from 'node:util';
import { definitions } from '../../examples/dashboard-shop/jobs.ts';
import { openShop } from '../../examples/dashboard-shop/shop.ts';
import { createDashboard } from '../../src/dashboard/index.ts';
import { fillWithHostileText } from './hostile-text.ts';

const { values } = parseArgs({ options: { hostile: { type: 'boolean' }, today: { type: 'string' } } });
const today = values.today === undefined ? new Date() : new Date(values.today);
const { jobs, clock, orm } = await openShop(today, values.hostile === true ? 5 : undefined);
if (values.hostile === true) {
  await fillWithHostileText(jobs, orm);
}
if (values.today !== undefined) {
  // Opening needs a clock that runs, as jobs wait for their retries. This is later than that takes, and within a lease.
  const stoppedAt = Math.max(clock.now(), (today.getTime() + 15_000) * 1000);
  clock.now = () => stoppedAt;
}

const dashboard = createDashboard({ jobs, clock, definitions, title: 'Shop · production' });
const server = http.createServer((request, response) => {
  void dashboard.node(request, response, {
    actor: 'ann@example.org',
    may: 'act',
    maySignal: true,
    mayRunAgain: true,
    mayReadMessages: true,
    scopes: 'all',
  });
});
server.listen(0, '127.0.0.1', () => {
  console.log(`http://localhost:${(server.address() as { port: number }).port}/admin/jobs`);
});
