// The dashboard in the servers that docs/dashboard.md names, mounted as it says: each shows a job and takes a form.
import formbody from '@fastify/formbody';
import { serve } from '@hono/node-server';
import { MikroORM } from '@mikro-orm/sqlite';
import express from 'express';
import express4 from 'express4';
import fastify from 'fastify';
import helmet from 'helmet';
import { Hono } from 'hono';
import { defineJob, jobEntities, Jobs } from 'mikro-orm-jobs';
import { createDashboard } from 'mikro-orm-jobs/dashboard';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request as httpRequest } from 'node:http';

const orm = await MikroORM.init({ dbName: ':memory:', entities: [...jobEntities] });
await orm.schema.create();
const jobs = new Jobs({ orm });
const sendMail = defineJob()({ name: 'mail.send' });
const dashboard = createDashboard({ jobs });
const accessOf = user => (user ? { actor: user, may: 'act', scopes: 'all' } : null);

const login = (req, _res, next) => {
  req.user = 'ann';
  next();
};

function onExpress(make, ...parsers) {
  const app = make();
  for (const parser of parsers) app.use(parser);
  app.all('/admin/jobs', login, (req, res) => dashboard.node(req, res, accessOf(req.user)));
  return createServer(app);
}

async function onFastify(...plugins) {
  const app = fastifyWithLogin();
  for (const plugin of plugins) app.register(plugin);
  app.register(async scope => {
    const form = 'application/x-www-form-urlencoded';
    if (!scope.hasContentTypeParser(form)) scope.addContentTypeParser(form, (_request, _body, done) => done(null));
    scope.all('/admin/jobs', { bodyLimit: 4_000_000 }, (request, reply) =>
      dashboard.node(request, reply, accessOf(request.user)),
    );
  });
  await app.ready();
  return app.server;
}

async function onHijackedFastify() {
  const app = fastifyWithLogin();
  app.addContentTypeParser('application/x-www-form-urlencoded', (_request, _body, done) => done(null));
  app.all('/admin/jobs', (request, reply) => {
    reply.hijack();
    return dashboard.node(request.raw, reply.raw, accessOf(request.user));
  });
  await app.ready();
  return app.server;
}

function fastifyWithLogin() {
  const app = fastify({ forceCloseConnections: true });
  app.decorateRequest('user', null);
  app.addHook('onRequest', async request => void (request.user = 'ann'));
  return app;
}

function onHono() {
  const app = new Hono();
  app.use(async (c, next) => {
    c.set('user', 'ann');
    await next();
  });
  app.all('/admin/jobs', c => dashboard.fetch(c.req.raw, accessOf(c.get('user'))));
  return serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1' });
}

const servers = {
  'Express 5': () => onExpress(express),
  'Express 4': () => onExpress(express4),
  'Express with helmet and a body parser': () => onExpress(express, helmet(), express.urlencoded({ extended: true })),
  Fastify: onFastify,
  'Fastify with formbody': () => onFastify(formbody),
  'Fastify with a hijacked reply': onHijackedFastify,
  Hono: onHono,
  'node:http': () => createServer((req, res) => dashboard.node(req, res, accessOf('ann'))),
};

for (const [name, start] of Object.entries(servers)) {
  const server = await start();
  if (!server.listening) {
    if (name !== 'Hono') server.listen(0, '127.0.0.1');
    await once(server, 'listening');
  }
  const proxy = await proxyTo(server.address().port);

  await check(`http://127.0.0.1:${server.address().port}/admin/jobs`, `${name}, directly`);
  await check(`http://127.0.0.1:${proxy.address().port}/other/place`, `${name}, behind a proxy`);
  for (const each of [proxy, server]) {
    each.close();
    each.closeAllConnections();
  }
  console.log(`ok: ${name}`);
}
await orm.close();

/** Loads a page, follows its links as a browser does, and sends its form. */
async function check(address, what) {
  const id = `${what} & 100%/?`.replaceAll(' ', '_');
  await jobs.submit(sendMail.create({}, { id }));

  const list = await fetch(address);
  assert.equal(list.status, 200, what);
  assert.match(list.headers.get('content-security-policy'), /^default-src 'none'; script-src 'nonce-/, what);
  const text = await list.text();
  const styles = await fetch(new URL(linkIn(text, /"(\?asset=styles[^"]+)"/), address));
  assert.match(styles.headers.get('content-type'), /^text\/css/, what);

  const page = new URL(`?${new URLSearchParams({ page: 'job', scope: '', id })}`, address);
  assert.equal((await fetch(page)).status, 200, what);
  const done = await fetch(page, {
    method: 'POST',
    headers: { 'sec-fetch-site': 'same-origin' },
    body: new URLSearchParams({ request: crypto.randomUUID(), action: 'cancel', reason: 'ä & ö' }),
  });
  assert.ok(done.url.startsWith(`${address}?page=job`), `${what}: ${done.url}`);
  assert.match(await done.text(), /The job was cancelled and won’t start/, what);
  const { state, cancelReason, changedBy } = await jobs.get(id);
  assert.deepEqual({ state, cancelReason, changedBy }, { state: 'cancelled', cancelReason: 'ä & ö', changedBy: 'ann' });
}

function linkIn(text, pattern) {
  return pattern.exec(text)[1].replaceAll('&#38;', '&');
}

/** Changes path and host. */
async function proxyTo(port) {
  const proxy = createServer((req, res) => {
    const path = req.url.replace('/other/place', '/admin/jobs');
    const options = { port, host: '127.0.0.1', path, method: req.method, headers: { ...req.headers, host: 'inner' } };
    const inner = httpRequest(options, answer => {
      res.writeHead(answer.statusCode, answer.headers);
      answer.pipe(res);
    });
    req.pipe(inner);
  });
  proxy.listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  return proxy;
}
