// The dashboard in a production build of Next.js, mounted as docs/dashboard.md says.
import { defineJob } from 'mikro-orm-jobs';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request as httpRequest } from 'node:http';
import { jobs, orm, startNext } from './support.js';

const sendMail = defineJob()({ name: 'mail.send' });
const asAnn = { cookie: 'user=ann' };

const next = await startNext('start');

try {
  const { port } = next;
  const proxy = await proxyTo(port);

  // On plain http a browser names the origin; on https it also says that it is the same.
  await check(`http://127.0.0.1:${port}/admin/jobs`, { origin: `http://127.0.0.1:${port}` });
  await check(`http://127.0.0.1:${proxy.address().port}/shop/admin/jobs`, { 'sec-fetch-site': 'same-origin' });
  proxy.close();
} finally {
  await next.stop();
  await orm.close();
}

/** Strips a prefix, and changes the host. */
async function proxyTo(port) {
  const proxy = createServer((req, res) => {
    const path = req.url.slice('/shop'.length);
    const options = { port, host: '127.0.0.1', path, method: req.method, headers: { ...req.headers, host: 'inner' } };
    req.pipe(httpRequest(options, answer => answer.pipe(res.writeHead(answer.statusCode, answer.headers))));
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return proxy;
}

async function check(address, fromThePage) {
  await checkPages(address);
  await checkForm(address, fromThePage);
  console.log(`ok: ${address}`);
}

async function checkPages(address) {
  const overview = await fetch(address, { headers: asAnn });
  assert.equal(overview.status, 200);
  assert.match(overview.headers.get('content-security-policy'), /^default-src 'none'; script-src 'nonce-/);

  const types = [];
  for (const [, link] of (await overview.text()).matchAll(/"(\?(?:asset|page)=[^"]+)"/g)) {
    const { status, headers } = await fetch(new URL(link.replaceAll('&#38;', '&'), address), { headers: asAnn });
    assert.equal(status, 200, link);
    types.push(headers.get('content-type').split(';')[0]);
  }
  assert.deepEqual(new Set(types), new Set(['image/svg+xml', 'text/css', 'text/javascript', 'text/html']));

  // After Ann's visit, so that an answer from a cache would show.
  assert.equal((await fetch(address)).status, 403);
}

async function checkForm(address, fromThePage) {
  const id = `${address}?&+100%`;
  await jobs.submit(sendMail.create({}, { id }));
  const page = new URL(`?${new URLSearchParams({ page: 'job', scope: '', id })}`, address);
  const body = new URLSearchParams({ request: crypto.randomUUID(), action: 'cancel', reason: 'ä & ö' });
  const send = headers => fetch(page, { method: 'POST', headers, body, redirect: 'manual' });

  assert.equal((await send(fromThePage)).status, 403);
  assert.equal((await send({ ...asAnn, 'sec-fetch-site': 'cross-site' })).status, 403);
  assert.equal((await jobs.get(id)).state, 'queued');

  const done = await send({ ...asAnn, ...fromThePage });
  assert.equal(done.status, 303);
  const to = new URL(done.headers.get('location'), page);
  assert.ok(to.href.startsWith(`${address}?page=job`), to.href);
  assert.match(await (await fetch(to, { headers: asAnn })).text(), /The job was cancelled and won’t start/);
  const { state, cancelReason, changedBy } = await jobs.get(id);
  assert.deepEqual({ state, cancelReason, changedBy }, { state: 'cancelled', cancelReason: 'ä & ö', changedBy: 'ann' });
}
