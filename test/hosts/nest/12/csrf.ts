// The dashboard behind @fastify/csrf-protection, which sets its cookie in a hook of the reply.
import 'reflect-metadata';
import cookie from '@fastify/cookie';
import csrf from '@fastify/csrf-protection';
import { MikroOrmModule } from '@mikro-orm/nestjs';
import { Controller, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { FastifyAdapter, type NestFastifyApplication } from '@nestjs/platform-fastify';
import { Jobs } from 'mikro-orm-jobs';
import { JobsModule } from 'mikro-orm-jobs/nestjs';
import { JobsDashboard } from 'mikro-orm-jobs/nestjs/dashboard';
import assert from 'node:assert/strict';
import { charge, ofDatabase } from './shop.js';

const tokens = new WeakMap<object, string>();

@Controller('admin/jobs')
class JobsPage extends JobsDashboard {
  accessOf(request: object) {
    return { actor: 'ann', may: 'act', scopes: 'all', formFields: { _csrf: tokens.get(request)! } } as const;
  }
}

@Module({
  imports: [MikroOrmModule.forRoot(ofDatabase), JobsModule.forRoot({ executor: false })],
  controllers: [JobsPage],
})
class AppModule {}

const app = await NestFactory.create<NestFastifyApplication>(AppModule, new FastifyAdapter(), { logger: ['error'] });
await app.register(cookie);
await app.register(csrf);
const server = app.getHttpAdapter().getInstance();
server.addHook('preHandler', (request, reply, done) => {
  tokens.set(request, reply.generateCsrf());
  return request.method === 'POST' ? server.csrfProtection(request, reply, done) : done();
});
server.addHook('onSend', async (_request, reply) => {
  // An asynchronous hook: the route returns before the reply is written.
  await new Promise(resolve => setImmediate(resolve));
  reply.header('x-request-id', '1');
});
await app.listen(0, '127.0.0.1');
await app.get(Jobs).submit(charge.create({ orderId: '' }, { id: 'behind-csrf' }));

const address = `${await app.getUrl()}/admin/jobs?page=job&scope=&id=behind-csrf`;
const page = await fetch(address, { headers: { connection: 'close' } });
const [secret = ''] = page.headers.getSetCookie().map(each => each.split(';')[0]!);
const [, token = ''] = /name="_csrf" value="([^"]+)"/.exec(await page.text()) ?? [];
assert.match(secret, /^_csrf=/);
assert.equal(page.headers.get('x-request-id'), '1');
assert.match(page.headers.get('content-type')!, /^text\/html/);

const cancelWith = (_csrf: string) =>
  fetch(address, {
    method: 'POST',
    redirect: 'manual',
    headers: { cookie: secret, 'sec-fetch-site': 'same-origin', connection: 'close' },
    body: new URLSearchParams({ request: crypto.randomUUID(), action: 'cancel', _csrf }),
  });
assert.equal((await cancelWith('wrong')).status, 403);
assert.equal((await cancelWith(token)).status, 303);
assert.equal((await app.get(Jobs).get('behind-csrf'))!.state, 'cancelled');
await app.close();
